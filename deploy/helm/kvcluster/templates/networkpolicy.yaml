{{- if .Values.networkPolicy.enabled }}
{{- $own := dict "podSelector" (dict "matchLabels" (include "kvcluster.labels" . | fromYaml)) }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "kvcluster.name" . }}
  {{- include "kvcluster.metadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "kvcluster.labels" . | nindent 6 }}
    # The members accept the proxies, so the proxies must accept only the members' clients.
    matchExpressions:
      - {key: app.kubernetes.io/component, operator: In, values: [member, proxy]}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 9001}]
      from: {{ append (.Values.networkPolicy.clients | default list) $own | toJson }}
    - ports: [{port: 9101}, {port: 8404}]
      from: {{ append (.Values.networkPolicy.monitors | default list) $own | toJson }}
{{- end }}
