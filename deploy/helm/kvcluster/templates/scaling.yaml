{{- $name := include "kvcluster.name" . }}
{{- with (lookup "v1" "ConfigMap" .Release.Namespace $name).data }}
{{- if and (gt (int .members) 1) (eq (int $.Values.members) 1) }}
{{- fail (printf "Cannot scale from %s to %v. Restore a backup into a new release." .members $.Values.members) }}
{{- end }}
{{- range untilStep (int .members) (int $.Values.members) 1 }}
{{- $claim := printf "data-%s-%d" $name . }}
{{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace $claim }}
{{- fail (printf "The volume %s belongs to a removed member. Delete it first: kubectl -n %s delete pvc %s" $claim $.Release.Namespace $claim) }}
{{- end }}
{{- end }}
{{- end }}
# Members read the size from here when they start, so scaling restarts no pod.
# The hook runs before this ConfigMap is updated, so it reads the previous size.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  {{- include "kvcluster.metadata" . | nindent 2 }}
data:
  members: {{ quote .Values.members }}
  nodes: {{ include "kvcluster.nodes" . | quote }}
---
{{- $pod := include "kvcluster.scalePod" (merge (dict "component" "scale" "hook" true) (pick . "Values" "Chart" "Release" "Files" "Template")) }}
# Removes members before their pods are deleted. They would otherwise still count toward the quorum.
# `kubectl apply` treats a hook as an ordinary Job, which it cannot change. The hash avoids that.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-scale-{{ sha256sum $pod | trunc 8 }}
  {{- include "kvcluster.metadata" . | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 2
  ttlSecondsAfterFinished: 86400
  template:
    {{- $pod | nindent 4 }}

{{- define "kvcluster.scalePod" }}
{{- include "kvcluster.jobPod" . }}
  containers:
    - name: scale
      {{- include "kvcluster.container" . | nindent 6 }}
      command:
        - bash
        - -c
        - |
          {{- .Files.Get "files/scale-down.sh" | trim | nindent 10 }}
      env:
        - {name: MEMBERS, value: {{ quote .Values.members }}}
        - name: CURRENT_MEMBERS
          valueFrom: {configMapKeyRef: {name: {{ include "kvcluster.name" . }}, key: members, optional: true}}
        - {name: KVCLUSTER_NODES, value: {{ include "kvcluster.nodes" . | quote }}}
        {{- include "kvcluster.clientEnv" . | nindent 8 }}
      resources: {{ toJson .Values.jobs.resources }}
      volumeMounts:
        - {name: client, mountPath: /etc/kvcluster/client}
  volumes:
    {{- include "kvcluster.clientVolume" . | nindent 4 }}
{{- end }}
