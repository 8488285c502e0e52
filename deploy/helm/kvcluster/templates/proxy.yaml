{{- if (.Values.proxy).enabled }}
{{- $name := print (include "kvcluster.name" .) "-proxy" }}
{{- $proxy := .Values.proxy }}
{{- /* Replacing a proxy closes its connections, so its pod takes nothing from the members' values that changes with them. */}}
{{- $values := merge (pick $proxy "nodeSelector" "priorityClassName") (pick .Values "global" "image" "podSecurityContext" "commonLabels" "nameOverride") }}
{{- $_ := set $values "podLabels" ($proxy.podLabels | default dict) }}
{{- $_ := set $values "podAnnotations" ($proxy.podAnnotations | default dict) }}
{{- $_ := set $values "tolerations" (dig "tolerations" (list (dict "operator" "Exists")) $proxy) }}
{{- $shutdownSeconds := $proxy.shutdownSeconds | default 35 | int }}
{{- $_ := set $values "nodeSelector" (merge (dict "kubernetes.io/os" "linux") ($proxy.nodeSelector | default dict)) }}
{{- $pod := merge (dict "component" "proxy" "Values" $values "image" (include "kvcluster.proxyImage" .)) (pick . "Chart" "Release") }}
{{- $secret := include "kvcluster.proxySecret" . }}
# The proxy on every host. It continues the connections of a failed member on another one.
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
      terminationGracePeriodSeconds: {{ add $shutdownSeconds 5 }}
      containers:
        - name: proxy
          {{- include "kvcluster.container" $pod | nindent 10 }}
          {{- if $secret }}
          command:
            - /bin/sh
            - -c
            - |
              {{- .Files.Get "files/start-proxy.sh" | trim | nindent 14 }}
            - start-proxy.sh
          volumeMounts:
            - {name: tls, mountPath: /etc/kvcluster/tls}
          {{- else }}
          command: [kvcluster, proxy]
          {{- end }}
          args:
            - --listen=0.0.0.0:9001
            - --max-connections={{ $proxy.maxConnections | default 8000 | int }}
            # These are all members that a release can have. Each is used once its name exists.
            - --nodes={{ range until 5 }}{{ if . }},{{ end }}{{ include "kvcluster.name" $ }}-{{ . }}.{{ include "kvcluster.peerDomain" $ }}.{{ end }}
            - --status=0.0.0.0:8404
          ports:
            - {name: redis, containerPort: 9001}
            - {name: status, containerPort: 8404}
          # The proxy accepts connections even if no member does.
          startupProbe:
            tcpSocket: {port: redis}
            periodSeconds: 1
            # A proxy of 0.7.0 first looks up the members, which takes minutes while DNS is down.
            failureThreshold: 600
          readinessProbe:
            tcpSocket: {port: redis}
            periodSeconds: 10
            timeoutSeconds: 5
          {{- if include "kvcluster.proxyHasLivenessProbe" . }}
          # /livez fails only if the proxy itself hangs.
          livenessProbe:
            httpGet: {path: /livez, port: status}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 4
          {{- end }}
          # A host that shuts down stops its ordinary pods together, and the workers still need the proxy.
          lifecycle:
            preStop:
              exec: {command: [sleep, "{{ $shutdownSeconds }}"]}
          {{- $resources := dict "requests" (dict "cpu" "50m" "memory" "64Mi") "limits" (dict "memory" "512Mi") }}
          resources: {{ dig "resources" $resources $proxy | toJson }}
      {{- with $secret }}
      volumes:
        - name: tls
          secret: {secretName: {{ quote . }}, defaultMode: 0440}
      {{- end }}
{{- end }}
