# One node in place of Redis. Only the image differs. See docs/guides/replacing-redis.md.
#   echo "REDIS_PASSWORD=$(openssl rand -hex 24)" > .env
#   docker compose up --detach
services:
  redis:
    image: localhost/kvcluster:0.9.0
    command: [redis-server, --appendonly, "yes", --requirepass, "${REDIS_PASSWORD:?}"]
    restart: unless-stopped
    stop_grace_period: 15s
    environment:
      REDISCLI_AUTH: ${REDIS_PASSWORD}
    volumes: ["redis:/data"]

volumes:
  redis:
