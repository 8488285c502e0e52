# compose.yaml, grown to three nodes that all answer to the host name `redis`.
# Start compose.yaml first, also on new volumes. See docs/guides/replacing-redis.md.
x-node: &node
  image: localhost/kvcluster:0.4.0
  command: [redis-server, --appendonly, "yes", --requirepass, "${REDIS_PASSWORD:?}"]
  restart: unless-stopped
  stop_grace_period: 15s
  healthcheck: {start_period: 30s}  # After this time, a node that cannot join is unhealthy.
  secrets: [peer-secret]

x-environment: &environment
  REDISCLI_AUTH: ${REDIS_PASSWORD}
  KVSTORE_PEER_SECRET_FILE: /run/secrets/peer-secret

# Each node joins the others. A node that loses its volume therefore never forms a second cluster.
services:
  redis:
    <<: *node
    environment:
      <<: *environment
      KVSTORE_ID: "1"
      KVSTORE_ADVERTISE: redis-1
      KVSTORE_JOIN: redis-2:6379,redis-3:6379
    networks: {default: {aliases: [redis-1]}}
    volumes: ["redis:/data"]
  redis-2:
    <<: *node
    environment:
      <<: *environment
      KVSTORE_ID: "2"
      KVSTORE_ADVERTISE: redis-2
      KVSTORE_JOIN: redis-1:6379,redis-3:6379
    networks: {default: {aliases: [redis]}}
    volumes: ["redis-2:/data"]
  redis-3:
    <<: *node
    environment:
      <<: *environment
      KVSTORE_ID: "3"
      KVSTORE_ADVERTISE: redis-3
      KVSTORE_JOIN: redis-1:6379,redis-2:6379
    networks: {default: {aliases: [redis]}}
    volumes: ["redis-3:/data"]

  # Optional scheduled backups, which belong to the owner of ./backups. See docs/runbooks/backup.md.
  #   mkdir backups && echo COMPOSE_PROFILES=backup >> .env
  backup:
    profiles: [backup]
    image: localhost/kvcluster:0.4.0
    command:
      - sh
      - -ec
      - |
        while true; do
          until setpriv --reuid "$$(stat -c %u .)" --regid "$$(stat -c %g .)" --keep-groups \
            kvcluster backup ./ --keep "$$BACKUP_KEEP"; do sleep 60; done
          sleep "$$BACKUP_EVERY"
        done
    restart: unless-stopped
    stop_signal: SIGKILL  # The shell ignores SIGTERM. A backup appears only when it is complete.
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
