#!/bin/bash
# Starts the member of pod POD_NAME in PEER_DOMAIN. Pod 0 is member 1. Arguments go to kvstore.
# Up to three of the MEMBERS pods form a new cluster together. An empty pod joins a running one.
set -euo pipefail
ordinal=${POD_NAME##*-}
data=/var/lib/kvcluster/node
# Marks a member that started without --peers. kvstore may refuse that flag at a later start.
marker=/var/lib/kvcluster/started-without-peers

hosts=() peers="" addresses=""
for other in 0 1 2; do
  ((other != ordinal)) || continue
  hosts+=("${POD_NAME%-*}-$other.$PEER_DOMAIN")
  peers+=",$((other + 1))@${hosts[-1]}:9001"
  addresses+=",${hosts[-1]}:9001"
done

# The cluster ID of a data directory is zero at first (docs/internals/format.md).
is_member() { [[ $(od -An -tx1 -j36 -N16 "$data/identity" 2>/dev/null) =~ [1-9a-f] ]]; }

cluster_is_running() {
  local host reply request='printf "GET /readyz HTTP/1.0\r\n\r\n" >&0; head -1'
  for host in "${hosts[@]}"; do
    reply=$(timeout 2 bash -c "{ $request; } <>/dev/tcp/$host/9101" 2>/dev/null) || continue
    [[ $reply != HTTP/1.?\ 200\ * ]] || return 0
  done
  return 1
}

must_join() { if is_member; then [[ -e $marker ]]; else cluster_is_running; fi; }

# A cluster that was down when this pod started refuses a new member that has --peers.
stop_if_cluster_appears() {
  while sleep 2 && kill -0 "$1" && ! is_member; do
    if cluster_is_running && ! is_member; then
      echo "A cluster is running. Restarting to join it." >&2
      kill "$1"
      return
    fi
  done
}

if ((ordinal == 0 && MEMBERS == 1)); then
  flags=()
  touch "$marker"
elif ((ordinal >= 3)) || must_join; then
  flags=(--join "${addresses#,}")
  touch "$marker"
else
  flags=(--peers "${peers#,}")
  server=$BASHPID
  is_member || { stop_if_cluster_appears "$server" & }
fi

peer_secret=/etc/kvcluster/auth/peer-secret
[[ -e $peer_secret ]] || peer_secret=/etc/kvcluster/auth/generated-peer-secret
exec kvstore --id "$((ordinal + 1))" --host 0.0.0.0 --advertise "$POD_NAME.$PEER_DOMAIN" \
  --port 9001 --http-port 9101 "${flags[@]}" --data-dir "$data" \
  --requirepass-file /etc/kvcluster/auth/password --peer-secret-file "$peer_secret" "$@"
