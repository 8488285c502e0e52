{{/* Fields that all pods share. Only a pod with an `.apiAccount` gets a token. */}}
{{- define "kvcluster.podSpec" -}}
automountServiceAccountToken: {{ not (empty .apiAccount) }}
enableServiceLinks: false
securityContext: {{ toJson .Values.podSecurityContext }}
{{- $pullSecrets := list }}
{{- range concat ((.Values.global).imagePullSecrets | default list) (.Values.image.pullSecrets | default list) }}
{{- $pullSecrets = append $pullSecrets (kindIs "string" . | ternary (dict "name" .) .) }}
{{- end }}
{{- with uniq $pullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- range $field, $value := pick .Values "nodeSelector" "tolerations" "priorityClassName" }}
{{- if $value }}
{{ $field }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{- define "kvcluster.podMetadata" -}}
{{- $own := include "kvcluster.labels" . | fromYaml -}}
labels: {{ merge (dict "app.kubernetes.io/component" .component) $own .Values.podLabels .Values.commonLabels | toJson }}
annotations: {{ toJson .Values.podAnnotations }}
{{- end }}

{{/*
The start of the pod template of a `.component` other than the members. The caller adds containers
and volumes to `spec`. A `.hook` runs before the chart's service account exists.
*/}}
{{- define "kvcluster.jobPod" -}}
metadata:
  {{- include "kvcluster.podMetadata" . | nindent 2 }}
spec:
  {{- include "kvcluster.podSpec" . | nindent 2 }}
  {{- /* Node affinity also applies to jobs, because the restore job places a member's volume. */}}
  {{- with pick .Values.affinity "nodeAffinity" }}
  affinity: {{ toJson . }}
  {{- end }}
  restartPolicy: {{ .restartPolicy | default "Never" }}
  {{- if .apiAccount }}
  serviceAccountName: {{ .apiAccount }}
  {{- else if not (and .hook .Values.serviceAccount.create) }}
  {{- with .Values.jobs.serviceAccountName | default (include "kvcluster.serviceAccount" .) }}
  serviceAccountName: {{ quote . }}
  {{- end }}
  {{- end }}
{{- end }}

{{/* A container that opens a `.location` with a URL needs the larger image. */}}
{{- define "kvcluster.image" -}}
{{- $image := .Values.image -}}
{{- $repository := $image.repository -}}
{{- with (.Values.global).imageRegistry -}}
{{- $repository = print (trimSuffix "/" .) "/" (regexReplaceAll `^(localhost|[^/]*[.:][^/]*)/` $repository "") -}}
{{- end -}}
{{- $remote := contains "://" (.location | default "") -}}
{{- $digest := ternary $image.remoteDigest $image.digest $remote -}}
{{- if $digest -}}
{{ $repository }}@{{ $digest }}
{{- else if $image.digest -}}
{{- fail (printf "%s needs the -remote image. Since image.digest is set, also set image.remoteDigest." .location) -}}
{{- else -}}
{{ $repository }}:{{ include "kvcluster.text" ($image.tag | default .Chart.AppVersion) }}{{ ternary "-remote" "" $remote }}
{{- end -}}
{{- end }}

{{/* Fields that all containers share. An `.image` replaces the one from the values. */}}
{{- define "kvcluster.container" -}}
image: {{ .image | default (include "kvcluster.image" .) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* A value as text. toJson prints large numbers without an exponent. */}}
{{- define "kvcluster.text" -}}
{{- if kindIs "slice" . -}}
{{ range $index, $item := . }}{{ if $index }},{{ end }}{{ include "kvcluster.text" $item }}{{ end }}
{{- else -}}
{{ kindIs "string" . | ternary . (toJson .) }}
{{- end -}}
{{- end }}

{{/* The arguments for `settings`. YAML has turned the words off, yes and no into booleans. */}}
{{- define "kvcluster.settings" -}}
{{- $words := dict "log-level=false" "log-level=off" "tls-auth-clients=true" "tls-auth-clients=yes" "tls-auth-clients=false" "tls-auth-clients=no" -}}
{{- $settings := deepCopy (.Values.settings | default dict) -}}
{{- /* An upgrade must not shorten the timeout of version 0.8.0, on which a lease may depend. */ -}}
{{- $hasLeases := or (get $settings "lease-reads") (contains "KVSTORE_LEASE_READS" (toJson .Values.extraEnv)) -}}
{{- if and $hasLeases (eq (toString (get $settings "election-timeout-ms")) "500ms-1s") -}}
{{- $_ := set $settings "election-timeout-ms" "1s-2s" -}}
{{- end -}}
{{- range $flag, $value := $settings }}
{{- if not (kindIs "invalid" $value) }}
{{- $setting := print $flag "=" (include "kvcluster.text" $value) }}
{{- if eq $setting (print $flag "=") }}
- "--{{ $flag }}"
- ""
{{- else }}
- {{ print "--" (get $words $setting | default $setting) | quote }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* The items of a list from the values, to continue a list in a template. */}}
{{- define "kvcluster.items" -}}
{{- range . }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{/*
The rest of a container that connects to the cluster and writes to `.target`, which is the section
`backup` or `archive` of the values. It continues with the volumes of the pod.
*/}}
{{- define "kvcluster.writer" -}}
    {{- include "kvcluster.container" (merge (dict "location" .target.url) (pick . "Values" "Chart")) | nindent 4 }}
    env:
      - {name: KVCLUSTER_NODES, value: {{ include "kvcluster.nodes" . | quote }}}
      {{- include "kvcluster.clientEnv" . | nindent 6 }}
      {{- with .target.recipient }}
      - {name: KVCLUSTER_BACKUP_RECIPIENT, value: {{ quote . }}}
      {{- end }}
      {{- include "kvcluster.items" .Values.extraEnv | nindent 6 }}
    {{- with .target.envSecret }}
    envFrom: [{secretRef: {name: {{ quote . }}}}]
    {{- end }}
    resources: {{ toJson .Values.jobs.resources }}
    volumeMounts:
      - {name: client, mountPath: /etc/kvcluster/client}
      {{- if .target.claim }}
      - {name: backup, mountPath: /backup}
      {{- end }}
      {{- include "kvcluster.items" .Values.extraVolumeMounts | nindent 6 }}
volumes:
  {{- include "kvcluster.clientVolume" . | nindent 2 }}
  {{- with .target.claim }}
  - {name: backup, persistentVolumeClaim: {claimName: {{ quote . }}}}
  {{- end }}
  {{- include "kvcluster.items" .Values.extraVolumes | nindent 2 }}
{{- end }}

{{/* The credentials of kvcluster and kv_client. */}}
{{- define "kvcluster.clientEnv" -}}
- {name: KVCLUSTER_PASSWORD_FILE, value: /etc/kvcluster/client/password}
{{- if .Values.tls.enabled }}
- {name: KVCLUSTER_CACERT, value: /etc/kvcluster/client/ca.crt}
{{- if .Values.tls.requireClientCertificates }}
- {name: KVCLUSTER_CERT, value: /etc/kvcluster/client/tls.crt}
- {name: KVCLUSTER_KEY, value: /etc/kvcluster/client/tls.key}
{{- end }}
{{- end }}
{{- end }}

{{/* The files for clientEnv. Pods wait for the Secrets, but a `.hook` can run before they exist. */}}
{{- define "kvcluster.clientVolume" -}}
- name: client
  projected:
    defaultMode: 0440
    sources:
      - secret:
          name: {{ include "kvcluster.authSecret" . }}
          items: [{key: {{ include "kvcluster.passwordKey" . | quote }}, path: password}]
          optional: {{ not (empty .hook) }}
      {{- if .Values.tls.enabled }}
      - secret:
          name: {{ include "kvcluster.clientSecret" . }}
          optional: {{ not (empty .hook) }}
      {{- end }}
{{- end }}
