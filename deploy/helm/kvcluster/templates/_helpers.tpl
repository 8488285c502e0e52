{{/*
After `helm upgrade --reuse-values`, the values that an older chart lacked are missing. The templates
therefore repeat the defaults of values that are newer than version 0.3.0.
*/}}

{{/* This is not .Chart.Name, because an alias must not change the selectors of a release. */}}
{{- define "kvcluster.appName" -}}
{{ .Values.nameOverride | default "kvcluster" }}
{{- end }}

{{- define "kvcluster.name" -}}
{{- $app := include "kvcluster.appName" . -}}
{{- $name := contains $app .Release.Name | ternary .Release.Name (print .Release.Name "-" $app) -}}
{{- $name = .Values.fullnameOverride | default $name -}}
{{- /* The name of a CronJob or StatefulSet, with its suffix, is limited to 52 characters. */ -}}
{{- if gt (len $name) 44 -}}
{{- fail (printf "The name %s exceeds 44 characters. Set fullnameOverride to a shorter one." $name) -}}
{{- end -}}
{{- $name -}}
{{- end }}

{{- define "kvcluster.host" -}}
{{ include "kvcluster.name" . }}.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "kvcluster.peerDomain" -}}
{{ include "kvcluster.name" . }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The addresses of up to three pods. Unlike the Service, they respond without a quorum. */}}
{{- define "kvcluster.nodes" -}}
{{- range until (min 3 .Values.members | int) -}}
{{ if . }},{{ end }}{{ include "kvcluster.name" $ }}-{{ . }}.{{ include "kvcluster.peerDomain" $ }}:9001
{{- end -}}
{{- end }}

{{- define "kvcluster.serviceAccount" -}}
{{ .Values.serviceAccount.name | default (ternary (include "kvcluster.name" .) "" .Values.serviceAccount.create) }}
{{- end }}

{{- define "kvcluster.createsSecrets" -}}
{{ if ne (toString .Values.createSecrets) "false" }}true{{ end }}
{{- end }}

{{/* The Secret with the password. */}}
{{- define "kvcluster.authSecret" -}}
{{- with .Values.auth.existingSecret -}}
{{ tpl . $ }}
{{- else -}}
{{ include "kvcluster.name" . }}-{{ if .Values.auth.password }}password{{ else }}auth{{ end }}
{{- end -}}
{{- end }}

{{- define "kvcluster.passwordKey" -}}
{{ and .Values.auth.existingSecret .Values.auth.existingSecretPasswordKey | default "password" }}
{{- end }}

{{- define "kvcluster.serverSecret" -}}
{{ .Values.tls.existingSecret | default (print (include "kvcluster.name" .) "-tls") }}
{{- end }}

{{- define "kvcluster.clientSecret" -}}
{{ coalesce .Values.tls.existingClientSecret .Values.tls.existingSecret (print (include "kvcluster.name" .) "-client-tls") }}
{{- end }}

{{- define "kvcluster.labels" -}}
app.kubernetes.io/name: {{ include "kvcluster.appName" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "kvcluster.memberLabels" -}}
{{ include "kvcluster.labels" . }}
app.kubernetes.io/component: member
{{- end }}

{{- define "kvcluster.proxyLabels" -}}
{{ include "kvcluster.labels" . }}
app.kubernetes.io/component: proxy
{{- end }}

{{/* Running proxies keep their image when the members get a new one. */}}
{{- define "kvcluster.proxyImage" -}}
{{- $existing := lookup "apps/v1" "DaemonSet" .Release.Namespace (print (include "kvcluster.name" .) "-proxy") -}}
{{- if .Values.proxy.image -}}
{{ .Values.proxy.image }}
{{- else if ($existing.status).numberReady -}}
{{ (first $existing.spec.template.spec.containers).image }}
{{- else -}}
{{ include "kvcluster.image" . }}
{{- end -}}
{{- end }}

{{/*
The Secret with the proxies' certificate, or nothing. The default applies neither to an image of
0.7, nor to running proxies that lack it and keep their image, so an upgrade does not replace them.
*/}}
{{- define "kvcluster.proxySecret" -}}
{{- $name := print (include "kvcluster.name" .) "-proxy" -}}
{{- $running := (((lookup "apps/v1" "DaemonSet" .Release.Namespace $name).spec).template).spec -}}
{{- $stays := and $running (not $running.volumes) (eq (first $running.containers).image (include "kvcluster.proxyImage" .)) -}}
{{- $isOld := regexMatch `:0\.7\.\d+(@.*)?$` (.Values.proxy.image | default (print ":" .Values.image.tag)) -}}
{{- if or (not .Values.tls.enabled) (eq (toString .Values.proxy.tlsSecret) "-") -}}
{{- else if .Values.proxy.tlsSecret -}}
{{ .Values.proxy.tlsSecret }}
{{- else if not (or .Values.tls.existingSecret $isOld $stays) -}}
{{ $name }}-tls
{{- end -}}
{{- end }}

{{/*
"true" if the proxies get a liveness probe. It arrives only together with an image after 0.8, so an
upgrade of the chart replaces no proxy. `helm template` can tell that only from the image's tag.
*/}}
{{- define "kvcluster.proxyHasLivenessProbe" -}}
{{- $name := print (include "kvcluster.name" .) "-proxy" -}}
{{- $running := (((lookup "apps/v1" "DaemonSet" .Release.Namespace $name).spec).template).spec -}}
{{- $image := include "kvcluster.proxyImage" . -}}
{{- if and $running (eq (first $running.containers).image $image) -}}
{{- if (first $running.containers).livenessProbe }}true{{ end -}}
{{- else if not (regexMatch `:0\.[78]\.\d+(@.*)?$` $image) -}}
true
{{- end -}}
{{- end }}

{{/* Metadata that all resources share. */}}
{{- define "kvcluster.metadata" -}}
{{- $release := dict "app.kubernetes.io/version" .Chart.AppVersion "app.kubernetes.io/managed-by" .Release.Service -}}
namespace: {{ .Release.Namespace | quote }}
labels:
  {{- merge (include "kvcluster.labels" . | fromYaml) $release .Values.commonLabels | toYaml | nindent 2 }}
{{- end }}

{{/*
The storage class, "-" for none, or nothing for the cluster's default. The global values apply only
to a new StatefulSet, because its class cannot change and version 0.4.0 ignored them.
*/}}
{{- define "kvcluster.storageClass" -}}
{{- $existing := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "kvcluster.name" .) -}}
{{- if .Values.persistence.storageClass -}}
{{ .Values.persistence.storageClass }}
{{- else if $existing -}}
{{- $claim := (first $existing.spec.volumeClaimTemplates).spec -}}
{{ if hasKey $claim "storageClassName" }}{{ $claim.storageClassName | default "-" }}{{ end }}
{{- else if not .Values.persistence.ignoreGlobalStorageClass -}}
{{ or (.Values.global).storageClass (.Values.global).defaultStorageClass "" }}
{{- end -}}
{{- end }}

{{- define "kvcluster.claimSpec" -}}
accessModes: [ReadWriteOnce]
{{- with include "kvcluster.storageClass" . }}
storageClassName: {{ eq . "-" | ternary "" . | quote }}
{{- end }}
resources:
  requests:
    storage: {{ .Values.persistence.size }}
{{- end }}
