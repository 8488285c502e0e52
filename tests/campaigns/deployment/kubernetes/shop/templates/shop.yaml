{{- range list "producer" "worker" }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ . }}
spec:
  replicas: {{ $.Values.replicas }}
  selector:
    matchLabels: {app.kubernetes.io/name: {{ . }}}
  template:
    metadata:
      labels: {app.kubernetes.io/name: {{ . }}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: {{ . }}
          image: {{ $.Values.image }}
          command: [/opt/kvcluster/bin/python, -uc, {{ $.Files.Get "jobs.py" | quote }}, {{ . }}]
          env:
            - {name: PYTHONPATH, value: /celery}
            - {name: CONNECT_TIMEOUT, value: "2"}
            - name: PASSWORD
              valueFrom: {secretKeyRef: {name: {{ $.Release.Name }}-redis-password, key: redis-password}}
            - {name: BROKER, value: "redis://:$(PASSWORD)@{{ $.Release.Name }}-queue"}
          volumeMounts: [{name: celery, mountPath: /celery}]
          securityContext:
            runAsNonRoot: true
            runAsUser: 999
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
      volumes: [{name: celery, persistentVolumeClaim: {claimName: celery}}]
{{- end }}
