#!/bin/bash
# Shrinks the cluster from CURRENT_MEMBERS to MEMBERS. It is safe to repeat. Other upgrades do not
# contact the cluster, so they also work while it is down.
set -euo pipefail
if ((${CURRENT_MEMBERS:-0} > 1 && MEMBERS == 1)); then
  echo "Cannot scale from $CURRENT_MEMBERS to $MEMBERS. Restore a backup into a new release." >&2
  exit 1
fi
for ((id = ${CURRENT_MEMBERS:-0}; id > MEMBERS; id--)); do
  # An unexpected format fails the job, instead of appearing to be a completed removal.
  ids=$(kv_client raw KV.MEMBER LIST | grep -oE '^id [0-9]+')
  if grep -qx "id $id" <<<"$ids"; then
    kvcluster member remove "$id"
  fi
done
