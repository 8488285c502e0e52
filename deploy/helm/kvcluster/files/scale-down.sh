#!/bin/bash
# Shrinks the cluster from CURRENT_MEMBERS to MEMBERS. It is safe to repeat. Other upgrades do not
# contact the cluster, so they also work while it is down.
set -euo pipefail
for ((id = ${CURRENT_MEMBERS:-0}; id > MEMBERS; id--)); do
  # An unexpected format fails the job, instead of appearing to be a completed removal.
  ids=$(kv_client raw KV.MEMBER LIST | grep -oE '^id [0-9]+')
  if grep -qx "id $id" <<<"$ids"; then
    kvcluster member remove "$id"
  fi
done
