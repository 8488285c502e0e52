{{- define "kvcluster.name" -}}
{{- $name := contains "kvcluster" .Release.Name | ternary .Release.Name (print .Release.Name "-kvcluster") -}}
{{- $name = .Values.fullnameOverride | default $name -}}
{{- /* The name of a CronJob, with its suffix, is limited to 52 characters. */ -}}
{{- if gt (len $name) 45 -}}
{{- fail (printf "The name %s exceeds 45 characters. Set fullnameOverride to a shorter one." $name) -}}
{{- end -}}
{{- $name -}}
{{- end }}

{{- define "kvcluster.host" -}}
{{ include "kvcluster.name" . }}.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "kvcluster.peerDomain" -}}
{{ include "kvcluster.name" . }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "kvcluster.authSecret" -}}
{{ .Values.auth.existingSecret | default (print (include "kvcluster.name" .) "-auth") }}
{{- end }}

{{- define "kvcluster.serverSecret" -}}
{{ .Values.tls.existingSecret | default (print (include "kvcluster.name" .) "-tls") }}
{{- end }}

{{- define "kvcluster.clientSecret" -}}
{{ coalesce .Values.tls.existingClientSecret .Values.tls.existingSecret (print (include "kvcluster.name" .) "-client-tls") }}
{{- end }}

{{- define "kvcluster.labels" -}}
app.kubernetes.io/name: kvcluster
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "kvcluster.memberLabels" -}}
{{ include "kvcluster.labels" . }}
app.kubernetes.io/component: member
{{- end }}

{{/* Metadata that all resources share. */}}
{{- define "kvcluster.metadata" -}}
namespace: {{ .Release.Namespace | quote }}
labels:
  {{- include "kvcluster.labels" . | nindent 2 }}
  app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
  app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- define "kvcluster.claimSpec" -}}
accessModes: [ReadWriteOnce]
{{- with .Values.persistence.storageClass }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests:
    storage: {{ .Values.persistence.size }}
{{- end }}
