{{- range $section, $target := pick .Values "backup" "archive" }}
{{- if and $target.url $target.claim }}
{{- fail (printf "Set either %s.url or %s.claim, not both." $section $section) }}
{{- end }}
{{- end }}
{{- $name := include "kvcluster.name" . }}
{{- $root := pick . "Values" "Chart" "Release" "Template" }}

{{- $backup := .Values.backup }}
{{- if and (or $backup.url $backup.claim) (not .Values.restore.from) }}
{{- $pod := merge (dict "component" "backup" "target" $backup) $root }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}-backup
  {{- include "kvcluster.metadata" . | nindent 2 }}
spec:
  schedule: {{ quote $backup.schedule }}
  timeZone: {{ quote $backup.timeZone }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      activeDeadlineSeconds: {{ int $backup.deadlineSeconds }}
      template:
        {{- include "kvcluster.jobPod" $pod | nindent 8 }}
          containers:
            - name: backup
              command:
                - kvcluster
                - backup
                - "{{ $backup.url | default "/backup" | trimSuffix "/" }}/{{ .Release.Name }}/"
                - --keep={{ $backup.keep }}
          {{- include "kvcluster.writer" $pod | nindent 10 }}
{{- end }}

{{- $archive := .Values.archive }}
{{- if and (or $archive.url $archive.claim) (not .Values.restore.from) }}
{{- $pod := merge (dict "component" "archiver" "target" $archive "restartPolicy" "Always") $root }}
---
# An archive allows one writer. A Deployment would start a new pod while the old one is stopping.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}-archive
  {{- include "kvcluster.metadata" . | nindent 2 }}
spec:
  serviceName: {{ $name }}-peers
  replicas: 1
  # With the default policy, an upgrade would not replace a pod that keeps failing.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "kvcluster.labels" . | nindent 6 }}
      app.kubernetes.io/component: archiver
  template:
    {{- include "kvcluster.jobPod" $pod | nindent 4 }}
      containers:
        - name: archive
          command:
            - kvcluster
            - archive
            - "{{ $archive.url | default "/backup" | trimSuffix "/" }}/{{ .Release.Name }}-archive/"
            - --every={{ $archive.every }}
            - --backup-every={{ $archive.backupEvery }}
            - --keep={{ $archive.keep }}
          # An archiver that cannot open its target exits. The delay keeps it from appearing ready.
          startupProbe:
            exec: {command: ["true"]}
            initialDelaySeconds: 20
            timeoutSeconds: 5
      {{- include "kvcluster.writer" $pod | nindent 6 }}
{{- end }}
