# Three nodes that all answer to the host name `redis`. See docs/guides/replacing-redis.md.
# At the first start, the volume `redis` may be new, or hold Redis's files, a single node's data or
# a restored backup. The other two volumes must be new.
x-node: &node
  image: localhost/kvcluster:0.9.0
  command: [redis-server, --appendonly, "yes", --requirepass, "${REDIS_PASSWORD:?}"]
  restart: unless-stopped
  stop_grace_period: 15s
  # A node that has lost its volume rejoins after a minute. Raise this if Redis's files load slowly.
  healthcheck: {start_period: 5m}
  secrets: [peer-secret]

x-environment: &environment
  REDISCLI_AUTH: ${REDIS_PASSWORD}
  KVSTORE_PEER_SECRET_FILE: /run/secrets/peer-secret

# An empty node joins the cluster that a peer has. A new cluster needs all three nodes.
services:
  redis:
    <<: *node
    environment:
      <<: *environment
      KVSTORE_ID: "1"
      KVSTORE_ADVERTISE: redis-1
      KVSTORE_PEERS: 2@redis-2:6379,3@redis-3:6379
    networks: {default: {aliases: [redis-1]}}
    volumes: ["redis:/data"]
  redis-2:
    <<: *node
    environment:
      <<: *environment
      KVSTORE_ID: "2"
      KVSTORE_ADVERTISE: redis-2
      KVSTORE_PEERS: 1@redis-1:6379,3@redis-3:6379
    networks: {default: {aliases: [redis]}}
    volumes: ["redis-2:/data"]
  redis-3:
    <<: *node
    environment:
      <<: *environment
      KVSTORE_ID: "3"
      KVSTORE_ADVERTISE: redis-3
      KVSTORE_PEERS: 1@redis-1:6379,2@redis-2:6379
    networks: {default: {aliases: [redis]}}
    volumes: ["redis-3:/data"]

  # Optional scheduled backups, which belong to the owner of ./backups. See docs/runbooks/backup.md.
  #   mkdir backups && echo COMPOSE_PROFILES=backup >> .env
  backup:
    profiles: [backup]
    image: localhost/kvcluster:0.9.0
    command:
      - sh
      - -ec
      - >-
        exec setpriv --reuid "$$(stat -c %u .)" --regid "$$(stat -c %g .)" --keep-groups
        kvcluster backup ./ --every "$$BACKUP_EVERY" --keep "$$BACKUP_KEEP"
    restart: unless-stopped
    healthcheck: {disable: true}
    environment:
      BACKUP_EVERY: ${BACKUP_EVERY:-1d}
      BACKUP_KEEP: ${BACKUP_KEEP:-14d}
      KVCLUSTER_NODES: redis-1:6379,redis-2:6379,redis-3:6379
      REDISCLI_AUTH: ${REDIS_PASSWORD}
    volumes: ["./backups:/data"]

networks:
  default:

secrets:
  peer-secret:
    file: secrets/peer-secret

volumes:
  redis:
  redis-2:
  redis-3:
