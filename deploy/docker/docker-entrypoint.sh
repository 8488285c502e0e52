#!/bin/sh
# Runs the container's command. As in Redis's image, flags or a .conf file imply redis-server.
set -eu
case ${1-} in
  "" | -* | *.conf) set -- redis-server "$@" ;;
esac

program=${1##*/}
if [ "$program" = kvstore ]; then
  # redis-server uses the same directory. The health check needs the HTTP port.
  export KVSTORE_DATA_DIR="${KVSTORE_DATA_DIR-/data/kvcluster}"
  export KVSTORE_HTTP_PORT="${KVSTORE_HTTP_PORT-9101}"
fi

# The image starts as root only so that redis-server can take over /data.
case "$(id -u) $program ${2-}" in
  "0 kvcluster redis-server") ;;
  "0 kvstore "* | "0 kv_proxy "* | "0 kvcluster "*)
    set -- setpriv --reuid=redis --regid=redis --clear-groups "$@"
    ;;
esac
exec "$@"
