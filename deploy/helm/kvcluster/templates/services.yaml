# The address for clients. Every ready member accepts reads and writes.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "kvcluster.name" . }}
  {{- include "kvcluster.metadata" . | nindent 2 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "kvcluster.memberLabels" . | nindent 4 }}
  ports:
    - {name: redis, port: {{ .Values.service.port }}, targetPort: redis}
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
