{{- if .Values.monitoring.enabled }}
{{- $name := include "kvcluster.name" . }}
{{- $metadata := merge (include "kvcluster.metadata" . | fromYaml) (dict "name" $name "labels" .Values.monitoring.labels) }}
{{- /* The alerts aggregate by job, so each release needs its own job name. */}}
{{- $job := print .Release.Namespace "/" $name }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- toYaml $metadata | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "kvcluster.labels" . | nindent 6 }}
  endpoints:
    - port: metrics
      interval: {{ .Values.monitoring.interval }}
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ $job }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
      {{- if .Values.tls.enabled }}
      {{- $secret := include "kvcluster.clientSecret" . }}
      scheme: https
      tlsConfig:
        serverName: {{ include "kvcluster.host" . }}
        ca: {secret: {name: {{ $secret }}, key: ca.crt}}
        {{- if .Values.tls.requireClientCertificates }}
        cert: {secret: {name: {{ $secret }}, key: tls.crt}}
        keySecret: {name: {{ $secret }}, key: tls.key}
        {{- end }}
      {{- end }}
{{- if (.Values.proxy).enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- toYaml $metadata | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "kvcluster.proxyLabels" . | nindent 6 }}
  podMetricsEndpoints:
    - port: status
      interval: {{ .Values.monitoring.interval }}
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ $job }}-proxy}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- toYaml $metadata | nindent 2 }}
spec:
  {{- .Files.Get "files/kvcluster.rules.yml" | replace `job="kvcluster` (print `job="` $job) | nindent 2 }}
{{- end }}
