{{- /* Two copies in one parent chart would select each other's pods. They share only .Release. */}}
{{- $claim := print "kvcluster/" (include "kvcluster.appName" .) }}
{{- if hasKey .Release $claim }}
{{- fail "This release contains the chart twice. Give each copy its own nameOverride." }}
{{- end }}
{{- $_ := set .Release $claim true }}
# The address for clients. Every ready member accepts reads and writes.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "kvcluster.name" . }}
  {{- include "kvcluster.metadata" . | nindent 2 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  {{- if (.Values.proxy).enabled }}
  # A proxy on another host could die with that host, and leave its clients waiting.
  internalTrafficPolicy: Local
  selector:
    {{- include "kvcluster.proxyLabels" . | nindent 4 }}
  {{- else }}
  selector:
    {{- include "kvcluster.memberLabels" . | nindent 4 }}
  {{- end }}
  ports:
    {{- /* Version 0.3.0 had only port 9001. A node port is kept only if its name stays the same. */}}
    {{- if has (int .Values.service.port) (list 6379 9001) }}
    - {name: tcp-redis, port: 6379, targetPort: redis}
    - {name: redis, port: 9001, targetPort: redis}
    {{- else }}
    - {name: redis, port: {{ .Values.service.port }}, targetPort: redis}
    {{- end }}
---
# DNS names for the members, which must find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "kvcluster.name" . }}-peers
  {{- include "kvcluster.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "kvcluster.memberLabels" . | nindent 4 }}
  ports:
    - {name: redis, port: 9001, targetPort: redis}
    - {name: metrics, port: 9101, targetPort: http}
