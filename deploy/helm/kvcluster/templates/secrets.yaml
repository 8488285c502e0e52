{{- /*
A job creates the Secrets that the values do not supply, so the manifests contain nothing random.
Like the volumes, these Secrets survive upgrades and uninstallation. They lack the instance label,
by which Argo CD would prune them.
*/}}
{{- $name := include "kvcluster.name" . }}
{{- $auth := .Values.auth }}
{{- $labels := merge (dict "app.kubernetes.io/name" (include "kvcluster.appName" .)) .Values.commonLabels }}
{{- $plan := dict "name" $name "labels" $labels "keys" (list "peer-secret") }}
{{- $secrets := list (print $name "-auth") }}
{{- if not (or $auth.existingSecret $auth.password) }}
{{- $_ := set $plan "keys" (list "peer-secret" "password") }}
{{- end }}

{{- $extraNames := .Values.tls.extraNames | uniq | sortAlpha }}
{{- if and .Values.tls.enabled (not .Values.tls.existingSecret) }}
{{- $host := include "kvcluster.host" . }}
{{- $hosts := list $name (print $name "." .Release.Namespace) $host (print $host "." .Values.clusterDomain) }}
{{- $_ := set $plan "hosts" (concat $hosts (list "localhost" "127.0.0.1")) }}
{{- $_ := set $plan "members" (print "*." (include "kvcluster.peerDomain" .)) }}
{{- $_ := set $plan "extraNames" $extraNames }}
{{- $secrets = concat $secrets (list (print $name "-tls") (print $name "-client-tls") (print $name "-proxy-tls")) }}
{{- with lookup "v1" "Secret" .Release.Namespace (print $name "-tls") }}
{{- if ne (join "," $extraNames) (dig "metadata" "annotations" "kvcluster/extra-names" "" .) }}
{{- fail (printf "Changing tls.extraNames needs new certificates, and clients will need the new CA. First run: kubectl -n %s delete secret %s-tls %s-client-tls" $.Release.Namespace $name $name) }}
{{- end }}
{{- end }}
{{- else if $extraNames }}
{{- fail "tls.extraNames applies only to generated certificates. It needs tls.enabled=true and no tls.existingSecret." }}
{{- end }}

{{- if and $auth.password (not $auth.existingSecret) }}
{{- if not (regexMatch `^[^\r\n]+([\r\n]\s*also:[^\r\n]+)?\s*$` $auth.password) }}
{{- fail "auth.password must be one line. For a rotation, add a second line that starts with 'also:'." }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "kvcluster.authSecret" . }}
  {{- include "kvcluster.metadata" . | nindent 2 }}
data:
  password: {{ b64enc $auth.password | quote }}
{{- end }}

{{- define "kvcluster.secretsPod" }}
{{- include "kvcluster.jobPod" . }}
  containers:
    - name: secrets
      {{- include "kvcluster.container" . | nindent 6 }}
      command:
        - /opt/kvcluster/bin/python
        - -c
        - |
          {{- .Files.Get "files/create_secrets.py" | trim | nindent 10 }}
      args: [{{ toJson .plan | quote }}]
      resources: {{ toJson .Values.jobs.resources }}
      volumeMounts:
        - {name: tmp, mountPath: /tmp}
  volumes:
    - {name: tmp, emptyDir: {medium: Memory}}
{{- end }}

{{- if include "kvcluster.createsSecrets" . }}
{{- $account := print $name "-secrets" }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $account }}
  {{- include "kvcluster.metadata" . | nindent 2 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $account }}
  {{- include "kvcluster.metadata" . | nindent 2 }}
rules:
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: {{ toJson $secrets }}
    verbs: [get, create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $account }}
  {{- include "kvcluster.metadata" . | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $account }}}
subjects:
  - {kind: ServiceAccount, name: {{ $account }}, namespace: {{ quote .Release.Namespace }}}
---
{{- $pod := include "kvcluster.secretsPod" (merge (dict "component" "secrets" "apiAccount" $account "plan" $plan) (pick . "Values" "Chart" "Release" "Files")) }}
# A Job cannot be changed, so its name depends on its pod. Each `helm upgrade` also runs a new one.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $account }}-{{ print $pod .Release.Revision | sha256sum | trunc 8 }}
  {{- include "kvcluster.metadata" . | nindent 2 }}
spec:
  template:
    {{- $pod | nindent 4 }}
{{- else if or (not $auth.existingSecret) $plan.hosts }}
{{- fail "createSecrets=false needs auth.existingSecret, and either tls.existingSecret or tls.enabled=false." }}
{{- end }}
