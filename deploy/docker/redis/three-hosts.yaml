# One node of a cluster on several hosts. Every host has this file and its own .env.
# See docs/guides/three-hosts.md.
name: kvcluster

services:
  node:
    image: localhost/kvcluster:0.9.0
    command: ${COMMAND:?set it to the redis-server command of the old node}
    restart: unless-stopped
    stop_grace_period: 15s
    # Published ports bypass firewalls such as ufw, so they are bound to one private address.
    ports: ["${PRIVATE_IP:?}:9001:6379", "${PRIVATE_IP:?}:9101:9101"]
    environment:
      KVSTORE_ID: ${ID:?}
      KVSTORE_ADVERTISE: ${DNS_NAME:?}
      KVSTORE_ADVERTISE_PORT: "9001"
      KVSTORE_ADVERTISE_PEER_PORT: "9001"
      KVSTORE_PEERS: ${PEERS:?}
      KVSTORE_HTTP_PORT: "9101"
      KVSTORE_PEER_SECRET_FILE: /run/secrets/peer-secret
      # The node has this password even if its command sets none.
      KVSTORE_REQUIREPASS_FILE: /run/secrets/password
      REDISCLI_AUTH: ${REDIS_PASSWORD:?}
      # As in the Helm chart, the timeouts allow for the pauses of shared hosts.
      KVSTORE_ELECTION_TIMEOUT_MS: 500ms-1s
      KVSTORE_HEARTBEAT_MS: 100ms
      KVSTORE_REQUEST_TIMEOUT_MS: 10s
    secrets: [password, peer-secret]
    volumes: ["data:/data"]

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
      KVCLUSTER_NODES: node:6379
      REDISCLI_AUTH: ${REDIS_PASSWORD}
    volumes: ["./backups:/data"]

secrets:
  password: {environment: REDIS_PASSWORD}
  peer-secret: {environment: PEER_SECRET}

volumes:
  # Compose must not create this volume, because a mistyped name would start an empty cluster.
  data: {name: "${VOLUME:?}", external: true}
