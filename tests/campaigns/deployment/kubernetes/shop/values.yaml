image: ""
replicas: 1
redis:
  nameOverride: queue
  members: 1
  tls: {enabled: false}
  auth:
    existingSecret: "{{ .Release.Name }}-redis-password"
    existingSecretPasswordKey: redis-password
