# The values of the campaign's first release. Its archiver runs during all steps.
tls:
  requireClientCertificates: true
  extraNames: [192.0.2.1]
clusterEnabled: true
archive: {url: "s3://bucket/production", every: 1s, envSecret: bucket}
serviceAccount:
  create: true
  annotations: {example.com/role: backups}
commonLabels: {team: storage}
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms:
        - matchExpressions: [{key: kubernetes.io/os, operator: In, values: [linux]}]
# The bucket is reachable only if all three lists arrive in a pod.
extraEnv: [{name: AWS_CONFIG_FILE, value: /etc/aws/config}]
extraVolumes: [{name: aws, configMap: {name: aws}}]
extraVolumeMounts: [{name: aws, mountPath: /etc/aws}]
