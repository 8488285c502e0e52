#!/bin/bash
# Starts the member of pod POD_NAME in PEER_DOMAIN. Pod 0 is member 1. Arguments go to kvstore.
# Only the first three of the MEMBERS pods can form a new cluster.
set -euo pipefail
ordinal=${POD_NAME##*-}

peers="" addresses=""
for other in 0 1 2; do
  ((other != ordinal)) || continue
  address=${POD_NAME%-*}-$other.$PEER_DOMAIN:9001
  peers+=",$((other + 1))@$address"
  addresses+=",$address"
done

if ((ordinal == 0 && MEMBERS == 1)); then
  flags=()
elif ((ordinal < 3)); then
  flags=(--peers "${peers#,}")
else
  flags=(--join "${addresses#,}")
fi

peer_secret=/etc/kvcluster/auth/peer-secret
[[ -e $peer_secret ]] || peer_secret=/etc/kvcluster/auth/generated-peer-secret
exec kvstore --id "$((ordinal + 1))" --host 0.0.0.0 --advertise "$POD_NAME.$PEER_DOMAIN" \
  --port 9001 --http-port 9101 "${flags[@]}" --data-dir /var/lib/kvcluster/node \
  --requirepass-file /etc/kvcluster/auth/password --peer-secret-file "$peer_secret" "$@"
