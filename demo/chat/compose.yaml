# The three nodes of the chat demo. See docs/course/chat.md.
#   docker compose up --build
name: chat

x-node: &node
  image: localhost/kvcluster:0.9.0
  pull_policy: never
  user: redis
  stop_grace_period: 15s
  # The nodes listen on the host's loopback interface, so they need no password.
  # podman-compose 1.0.3 (Debian 12) mishandles this mode. Install a current version with pip.
  network_mode: host
  command: kvstore --config /etc/kvcluster/node.toml

services:
  node1:
    <<: *node
    build:
      context: ../..
      dockerfile: deploy/docker/Dockerfile
    container_name: chat_node1
    environment:
      KVSTORE_HTTP_PORT: "5101"
    volumes: ["./node1.toml:/etc/kvcluster/node.toml:ro,z", "node1_data:/data"]
  node2:
    <<: *node
    container_name: chat_node2
    environment:
      KVSTORE_HTTP_PORT: "5102"
    volumes: ["./node2.toml:/etc/kvcluster/node.toml:ro,z", "node2_data:/data"]
  node3:
    <<: *node
    container_name: chat_node3
    environment:
      KVSTORE_HTTP_PORT: "5103"
    volumes: ["./node3.toml:/etc/kvcluster/node.toml:ro,z", "node3_data:/data"]

volumes:
  node1_data:
  node2_data:
  node3_data:
