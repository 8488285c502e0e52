# See docs/runbooks/kubernetes.md for the procedures.

# Number of members: 3 tolerate one failure, and 5 tolerate two. Change it with `helm upgrade`.
# A release with 1 member tolerates none. It can grow, but no release can shrink to 1.
members: 3

global:
  # Replaces the registry in image.repository.
  imageRegistry: ""
  # Names of Secrets, in addition to image.pullSecrets.
  imagePullSecrets: []
  # Defaults for persistence.storageClass in a new release. The first takes precedence.
  storageClass: ""
  defaultStorageClass: ""

image:
  # The repository to which you pushed the image.
  repository: localhost/kvcluster
  # Defaults to the chart's appVersion. Pods that use a bucket append `-remote` to the tag.
  tag: ""
  # Digests (sha256:...) of the image and of the `-remote` image. They take precedence over the tag.
  digest: ""
  remoteDigest: ""
  pullPolicy: IfNotPresent
  # Example: [{name: registry-login}]
  pullSecrets: []

# Flags of `kvstore --help`, without the leading dashes. The timeouts allow for shared hosts.
# YAML reads a number with a leading zero as octal, so put it in quotes.
settings:
  # With lease-reads, this value is replaced by 1s-2s. See docs/reference/protocol.md#lease-reads.
  election-timeout-ms: 500ms-1s
  heartbeat-ms: 100ms
  request-timeout-ms: 10s
  log-format: json

# Whether clients in cluster mode can connect too. They connect to the pods' own addresses.
clusterEnabled: false

# By default, the password is generated. It is the key `password` of the Secret NAME-auth.
# A password is one line. During a rotation, a second line `also:PASSWORD` holds the other one.
auth:
  # A password of your choice. It becomes the key `password` of the Secret NAME-password.
  password: ""
  # A Secret with the password, which takes precedence. The name can be a template. If the Secret
  # has the key `peer-secret`, the members use that instead of a generated peer secret.
  # Do not name the Secret of a Redis subchart, which is deleted with that subchart.
  existingSecret: ""
  existingSecretPasswordKey: password

# Whether a job creates the missing Secrets. It needs a Role. Without it, supply all of them.
createSecrets: true

# TLS for clients and metrics. Traffic between members is always encrypted.
tls:
  enabled: true
  requireClientCertificates: false
  # More host names and IP addresses for the generated certificate, such as a load balancer's.
  extraNames: []
  # Secret with tls.crt, tls.key and ca.crt. By default, the chart generates ten-year certificates.
  existingSecret: ""
  # Secret with the same keys for jobs, Prometheus and `kubectl exec`. Defaults to existingSecret.
  existingClientSecret: ""

# A member uses half of its memory limit for buffers, up to 2 GiB. The rest is page cache.
resources:
  requests: {cpu: 500m, memory: 2Gi}
  limits: {memory: 2Gi}

# The volume of each member. Kubernetes does not allow changing these values after installation.
persistence:
  # Allow six times the size of the data, plus 1Gi. See docs/runbooks/sizing.md.
  size: 10Gi
  # Defaults to the global values, and then to the cluster's default class. "-" means no class.
  storageClass: ""
  # Whether to skip the global values, for a release whose StatefulSet names no class.
  ignoreGlobalStorageClass: false

# Placement of the members on different hosts and zones: `required` or `preferred`.
spread:
  hosts: required
  zones: preferred

service:
  type: ClusterIP
  # With 6379 or 9001, the Service has both ports.
  port: 6379
  annotations: {}

# A proxy on each Linux host, behind the Service. Without it, clients hang if a member's host dies.
# A host without a ready proxy cannot reach the Service, so the members' placement does not apply.
proxy:
  enabled: false
  # A full image name. By default, new proxies use the members' image, and running ones keep theirs.
  # `helm template` cannot see running proxies. Set this so that an upgrade does not restart them.
  image: ""
  # Secret with the proxies' own tls.crt, tls.key and ca.crt. Without one, they pass TLS through.
  # The default is the generated one, unless tls.existingSecret is set. "-" means none.
  tlsSecret: ""
  # The most client connections of one host. Further clients are refused.
  maxConnections: 8000
  # How long a stopping proxy keeps serving. Keep it above the terminationGracePeriodSeconds of your
  # workers, which is 30 by default, so that they can finish their jobs when their host shuts down.
  shutdownSeconds: 35
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 512Mi}
  nodeSelector: {}
  affinity: {}
  tolerations: [{operator: Exists}]
  # A high priority makes room for the proxy and its replacement on a full host.
  priorityClassName: ""
  podAnnotations: {}
  podLabels: {}

# The lists contain NetworkPolicy peers. The release's own pods can always connect.
networkPolicy:
  enabled: true
  # Access to the data. The default is every pod in the release's namespace.
  clients:
    - podSelector: {}
  # Access to the metrics and status pages. The default is every pod in the cluster.
  monitors:
    - namespaceSelector: {}

# A ServiceMonitor, a PodMonitor for the proxies, and the alerts. Requires the Prometheus Operator.
monitoring:
  enabled: false
  interval: 15s
  # Labels by which your Prometheus selects these resources.
  labels: {}

# Set either `url` or `claim` to schedule backups. They go into a subdirectory named after the
# release. Releases with the same name must not share a URL.
backup:
  # Example: s3://bucket/prefix
  url: ""
  # An existing PersistentVolumeClaim.
  claim: ""
  schedule: "17 2 * * *"
  timeZone: Etc/UTC
  keep: 14d
  # A backup that takes longer is canceled, so that it cannot block the next one.
  deadlineSeconds: 21600
  # Public key from `kvcluster backup keygen`. Enables encryption.
  recipient: ""
  # Secret with environment variables, such as AWS_ACCESS_KEY_ID.
  envSecret: ""

# Set either `url` or `claim` to run the archiver, for point-in-time restore. It writes to the
# subdirectory RELEASE-archive. The options that `backup` also has mean the same here.
archive:
  url: ""
  claim: ""
  # Longest time before new writes are stored.
  every: 5s
  # Interval between base backups.
  backupEvery: 1d
  keep: 14d
  recipient: ""
  envSecret: ""

# While `from` is set, a new release runs a restore job instead of its members.
restore:
  # A backup, a directory of one cluster's backups or an archive. A URL or a path within `claim`.
  from: ""
  claim: ""
  # Whether `from` is the data directory of a stopped member, to recover from a lost quorum.
  dataDirectory: false
  # Point in time of an archive, such as 2026-12-01T14:03:00Z. A time without a zone is UTC.
  at: ""
  # Whether to keep keys whose TTL has passed since the restored time.
  resumeTtls: false
  # Secret whose key `identity` contains the private key for an encrypted backup.
  identitySecret: ""
  envSecret: ""

# The archiver, and the jobs for backup, restore, scaling and Secrets.
jobs:
  # An existing service account that replaces `serviceAccount`, to keep members out of a bucket.
  serviceAccountName: ""
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {memory: 2Gi}

# The service account of the pods, which get no API token. The job for Secrets has its own account.
serviceAccount:
  create: false
  # Without `create`, an existing account. With `create`, it defaults to the prefix of all names.
  name: ""
  # Example: {eks.amazonaws.com/role-arn: "arn:aws:iam::123456789012:role/backups"}
  annotations: {}

# Additions to the members, the archiver, and the jobs for backup and restore, as in a pod's spec.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
# These two and the placement below do not apply to the proxies.
podAnnotations: {}
podLabels: {}
# Labels for all resources and pods.
commonLabels: {}
# The members' affinity, in addition to `spread`. Its nodeAffinity also applies to jobs.
affinity: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
clusterDomain: cluster.local
# Replaces `kvcluster` in names and labels. Neither override can change after installation.
nameOverride: ""
# NAME, the name of the Service and the prefix of all other names. Defaults to RELEASE-kvcluster, or
# RELEASE if it contains kvcluster.
fullnameOverride: ""
