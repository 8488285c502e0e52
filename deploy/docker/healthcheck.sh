#!/bin/bash
# Succeeds if the node in this container is alive, with or without a leader.
# /healthz accepts plain HTTP even if the node requires TLS.

is_healthy() {
  local status
  {
    printf 'GET /healthz HTTP/1.0\r\n\r\n' >&0 && read -r -t 2 _ status _ && [[ $status == 200 ]]
  } 2>/dev/null <>"/dev/tcp/$1/$KVSTORE_HTTP_PORT"
}

# The node may listen on only one of the container's addresses.
for host in 127.0.0.1 $(hostname --all-ip-addresses); do
  is_healthy "$host" && exit 0
done
echo "/healthz did not return 200 on port $KVSTORE_HTTP_PORT (KVSTORE_HTTP_PORT)"
exit 1
