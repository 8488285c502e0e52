{{- $name := include "kvcluster.name" . }}
{{- $members := include "kvcluster.memberLabels" . | fromYaml }}
{{- $selector := dict "matchLabels" $members | toJson }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  {{- include "kvcluster.metadata" . | nindent 2 }}
spec:
  serviceName: {{ $name }}-peers
  replicas: {{ if .Values.restore.from }}0{{ else }}{{ .Values.members }}{{ end }}
  # No pod can become ready alone, so all of them start together. Updates replace one at a time.
  podManagementPolicy: Parallel
  # DNS caches may return the old address of a replaced pod for this long.
  minReadySeconds: 30
  selector: {{ $selector }}
  template:
    metadata:
      {{- include "kvcluster.podMetadata" (merge (dict "component" "member") (pick . "Values" "Release")) | nindent 6 }}
    spec:
      {{- include "kvcluster.podSpec" . | nindent 6 }}
      {{- with include "kvcluster.serviceAccount" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      affinity:
        {{- with omit .Values.affinity "podAntiAffinity" }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- $apart := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (fromJson $selector) }}
        {{- $term := eq .Values.spread.hosts "required" | ternary $apart (dict "weight" 100 "podAffinityTerm" $apart) }}
        {{- $field := print .Values.spread.hosts "DuringSchedulingIgnoredDuringExecution" }}
        {{- $rules := deepCopy (.Values.affinity.podAntiAffinity | default dict) }}
        podAntiAffinity: {{ set $rules $field (append (get $rules $field | default list) $term) | toJson }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ eq .Values.spread.zones "required" | ternary "DoNotSchedule" "ScheduleAnyway" }}
          labelSelector: {{ $selector }}
      containers:
        - name: kvstore
          {{- include "kvcluster.container" . | nindent 10 }}
          command:
            - bash
            - -c
            - |
              {{- .Files.Get "files/start.sh" | trim | nindent 14 }}
            - start.sh
          args:
            {{- if .Values.tls.enabled }}
            - --tls-cert-file=/etc/kvcluster/tls/tls.crt
            - --tls-key-file=/etc/kvcluster/tls/tls.key
            {{- if .Values.tls.requireClientCertificates }}
            - --tls-ca-file=/etc/kvcluster/tls/ca.crt
            {{- end }}
            {{- else if .Values.tls.requireClientCertificates }}
            {{- fail "tls.requireClientCertificates needs tls.enabled=true." }}
            {{- end }}
            {{- include "kvcluster.settings" . | trim | nindent 12 }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: PEER_DOMAIN
              value: {{ include "kvcluster.peerDomain" . }}
            - name: MEMBERS
              valueFrom: {configMapKeyRef: {name: {{ $name }}, key: members}}
            - name: KVCLUSTER_NODES
              valueFrom: {configMapKeyRef: {name: {{ $name }}, key: nodes}}
            {{- if .Values.clusterEnabled }}
            - {name: KVSTORE_CLUSTER_ENABLED, value: "true"}
            {{- end }}
            {{- include "kvcluster.clientEnv" . | nindent 12 }}
            {{- include "kvcluster.items" .Values.extraEnv | nindent 12 }}
          ports:
            - {name: redis, containerPort: 9001}
            - {name: http, containerPort: 9101}
          # The probe endpoints also accept plain HTTP when TLS is required.
          startupProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
            # 12 hours. A startup check of 100 GB can take hours, and a restart would repeat it.
            failureThreshold: 21600
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # The threshold outlasts an election, so a failover does not empty the Service.
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          # The Service must stop routing new connections to the pod before its port closes.
          lifecycle:
            preStop:
              exec: {command: [sleep, "5"]}
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/kvcluster}
            - {name: tmp, mountPath: /tmp}
            - {name: credentials, mountPath: /etc/kvcluster/auth}
            - {name: client, mountPath: /etc/kvcluster/client}
            {{- if .Values.tls.enabled }}
            - {name: tls, mountPath: /etc/kvcluster/tls}
            {{- end }}
            {{- include "kvcluster.items" .Values.extraVolumeMounts | nindent 12 }}
      volumes:
        - {name: tmp, emptyDir: {}}
        - name: credentials
          projected:
            defaultMode: 0440
            sources:
              {{- $generated := include "kvcluster.createsSecrets" . }}
              - secret:
                  name: {{ include "kvcluster.authSecret" . }}
                  items: [{key: {{ include "kvcluster.passwordKey" . | quote }}, path: password}]
              {{- /* A peer secret next to the password takes precedence over the generated one. */}}
              - secret:
                  name: {{ include "kvcluster.authSecret" . }}
                  items: [{key: peer-secret, path: peer-secret}]
                  optional: {{ not (empty $generated) }}
              {{- if $generated }}
              - secret:
                  name: {{ $name }}-auth
                  items: [{key: peer-secret, path: generated-peer-secret}]
              {{- end }}
        {{- include "kvcluster.clientVolume" . | nindent 8 }}
        {{- if .Values.tls.enabled }}
        - name: tls
          secret: {secretName: {{ include "kvcluster.serverSecret" . }}, defaultMode: 0440}
        {{- end }}
        {{- include "kvcluster.items" .Values.extraVolumes | nindent 8 }}
  # Volumes are always retained. With `whenScaled: Delete`, scaling to zero would erase all data.
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        {{- include "kvcluster.claimSpec" . | nindent 8 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  {{- include "kvcluster.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector: {{ $selector }}
