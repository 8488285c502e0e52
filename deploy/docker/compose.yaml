# Three nodes on one machine, with a password and TLS. See docs/runbooks/containers.md.
#   docker compose up --detach
#   docker exec kvcluster-node-1 kvcluster status --wait 60s
name: kvcluster

x-container: &container
  image: localhost/kvcluster:0.9.0
  pull_policy: never
  user: redis
  read_only: true
  cap_drop: [ALL]
  security_opt: [no-new-privileges]

x-node: &node
  <<: *container
  depends_on:
    init:
      condition: service_completed_successfully
  restart: unless-stopped
  stop_grace_period: 15s
  tmpfs: [/tmp]
  environment:
    # Settings of the server.
    KVSTORE_LOG_FORMAT: json
    # Settings of kvcluster and kv_client.
    KVCLUSTER_NODES: node-1:9001,node-2:9001,node-3:9001
    KVCLUSTER_CACERT: /etc/kvcluster/client/ca.pem
    KVCLUSTER_PASSWORD_FILE: /etc/kvcluster/client/password

services:
  # Writes the secrets, certificates and config files on the first start.
  init:
    <<: *container
    build:
      context: ../..
      dockerfile: deploy/docker/Dockerfile
    command:
      - sh
      - -c
      - >-
        test -d /etc/kvcluster/client ||
        kvcluster init node-1 node-2 node-3 --out /etc/kvcluster
        --listen 0.0.0.0 >/dev/null
    healthcheck:
      disable: true
    volumes: ["config:/etc/kvcluster"]
  node-1:
    <<: *node
    container_name: kvcluster-node-1
    command: kvstore --config /etc/kvcluster/node-1/node.toml
    ports: ["127.0.0.1:9001:9001", "127.0.0.1:9101:9101"]
    volumes: ["config:/etc/kvcluster:ro", "node-1:/data"]
  node-2:
    <<: *node
    container_name: kvcluster-node-2
    command: kvstore --config /etc/kvcluster/node-2/node.toml
    ports: ["127.0.0.1:9002:9001", "127.0.0.1:9102:9101"]
    volumes: ["config:/etc/kvcluster:ro", "node-2:/data"]
  node-3:
    <<: *node
    container_name: kvcluster-node-3
    command: kvstore --config /etc/kvcluster/node-3/node.toml
    ports: ["127.0.0.1:9003:9001", "127.0.0.1:9103:9101"]
    volumes: ["config:/etc/kvcluster:ro", "node-3:/data"]

volumes:
  config:
  node-1:
  node-2:
  node-3:
