{{- if (.Values.proxy).enabled }}
{{- $name := print (include "kvcluster.name" .) "-proxy" }}
{{- $proxy := .Values.proxy }}
{{- /* Replacing a proxy closes its connections, so its pod takes nothing from the members' values that changes with them. */}}
{{- $values := merge (pick $proxy "nodeSelector" "priorityClassName") (pick .Values "global" "image" "podSecurityContext" "commonLabels" "nameOverride") }}
{{- $_ := set $values "podLabels" ($proxy.podLabels | default dict) }}
{{- $_ := set $values "podAnnotations" ($proxy.podAnnotations | default dict) }}
{{- $_ := set $values "tolerations" (dig "tolerations" (list (dict "operator" "Exists")) $proxy) }}
{{- /* A proxy of version 0.6.0 has no status port. It keeps its whole pod, so that a new chart does not replace it. */}}
{{- $isOld := include "kvcluster.proxyIsOld" . }}
{{- $shutdownSeconds := 5 }}
{{- if not $isOld }}
{{- $shutdownSeconds = $proxy.shutdownSeconds | default 35 | int }}
{{- $_ := set $values "nodeSelector" (merge (dict "kubernetes.io/os" "linux") ($proxy.nodeSelector | default dict)) }}
{{- end }}
{{- $pod := merge (dict "component" "proxy" "Values" $values "image" (include "kvcluster.proxyImage" .)) (pick . "Chart" "Release") }}
# HAProxy on every host. It disconnects the clients of a member whose host no longer answers.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ $name }}
  {{- include "kvcluster.metadata" . | nindent 2 }}
spec:
  # A host without a ready proxy has no Service, so the new pod must be ready before the old one stops.
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 10%, maxUnavailable: 0}
  minReadySeconds: 5
  selector:
    matchLabels:
      {{- include "kvcluster.proxyLabels" . | nindent 6 }}
  template:
    metadata:
      {{- include "kvcluster.podMetadata" $pod | nindent 6 }}
    spec:
      {{- include "kvcluster.podSpec" $pod | nindent 6 }}
      {{- with $proxy.affinity }}
      affinity: {{ toJson . }}
      {{- end }}
      {{- if not $isOld }}
      terminationGracePeriodSeconds: {{ add $shutdownSeconds 5 }}
      {{- end }}
      containers:
        - name: proxy
          {{- include "kvcluster.container" $pod | nindent 10 }}
          command: [kvcluster, proxy]
          args:
            - --listen=0.0.0.0:9001
            - --max-connections={{ $proxy.maxConnections | default 8000 | int }}
            # These are all members that a release can have. Each is used once its name exists.
            - --nodes={{ range until 5 }}{{ if . }},{{ end }}{{ include "kvcluster.name" $ }}-{{ . }}.{{ include "kvcluster.peerDomain" $ }}.{{ end }}
            {{- if not $isOld }}
            - --status=0.0.0.0:8404
            {{- end }}
          ports:
            - {name: redis, containerPort: 9001}
            {{- if not $isOld }}
            - {name: status, containerPort: 8404}
            {{- end }}
          # HAProxy accepts connections even if no member does.
          startupProbe:
            tcpSocket: {port: redis}
            periodSeconds: 1
            # Looking up the members at the start takes minutes while DNS is down.
            failureThreshold: 600
          readinessProbe:
            tcpSocket: {port: redis}
            periodSeconds: 10
            timeoutSeconds: 5
          # A host that shuts down stops its ordinary pods together, and the workers still need the proxy.
          lifecycle:
            preStop:
              exec: {command: [sleep, "{{ $shutdownSeconds }}"]}
          {{- $resources := dict "requests" (dict "cpu" "50m" "memory" "64Mi") "limits" (dict "memory" "512Mi") }}
          resources: {{ dig "resources" $resources $proxy | toJson }}
{{- end }}
