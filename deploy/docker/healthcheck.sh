#!/bin/bash
# Succeeds if the node in this container is alive and belongs to a cluster. It needs no leader.

# A proxy is healthy once it listens. A test connection would count as a client.
if [[ $(tr '\0' ' ' </proc/1/cmdline) =~ kv_proxy\ |kvcluster\ proxy ]]; then
  port=6379
  if pid=$(pidof -s kv_proxy); then
    listen='.* --listen[ =]([^ :]*:|[^ ]*]:)?([0-9]+) '
    [[ $(tr '\0' ' ' <"/proc/$pid/cmdline") =~ $listen ]] && port=$((10#${BASH_REMATCH[2]}))
    # These files have hexadecimal ports, and 0A is the state of a listening socket.
    grep -qs ":$(printf %04X "$port") 0*:0000 0A " /proc/net/tcp /proc/net/tcp6 && exit 0
  fi
  echo "The proxy does not listen yet. See its log"
  exit 1
fi

# ask <host> <port> <request> <options of read>
ask() {
  { printf '%b' "$3" >&0 && read -r -t 2 "${@:4}" reply; } 2>/dev/null <>"/dev/tcp/$1/$2"
}

# Bash cannot open a Unix socket. Root cannot either if the container lacks CAP_DAC_OVERRIDE.
ask_socket() {
  local cli=(env -u REDISCLI_AUTH timeout 2 redis-cli -s "$1" kv.phase)
  [[ -w $1 ]] || cli=(setpriv --reuid="$(stat -c %u "$1")" "${cli[@]}")
  reply=$("${cli[@]}")
} 2>/dev/null

# Any other reply, such as an error about too many clients, shows that the node is alive.
judge() {
  case $1 in
    *bootstrapping*) echo "The node waits to join or form a cluster. Its log says why" ;;
    *fenced*) echo "The node serves nothing: another cluster counts it as a member. See its log" ;;
    *) exit 0 ;;
  esac
  exit 1
}

# redis-server opens no HTTP port by default, and leaves its address here (see listeners.py).
# The files of servers that have exited stay.
shopt -s nullglob
device=$(stat -c %d /) hosts=
for directory in "${TMPDIR:-/dev/shm}" /dev/shm /tmp; do
  files=("$directory/kvcluster-$device"-*.address)
  ((${#files[@]})) && break
done

for file in "${files[@]}"; do
  read -r host port socket <"$file"
  hosts+=" $host"
  [[ $KVSTORE_HTTP_PORT ]] && continue
  if [[ $socket ]]; then ask_socket "$socket"; else ask "$host" "$port" 'KV.PHASE\r\n'; fi &&
    judge "$reply"
  echo "The node is starting, or did not answer on ${socket:-port $port}"
done
[[ $hosts && -z $KVSTORE_HTTP_PORT ]] && exit 1

# /readyz accepts plain HTTP even if the node requires TLS.
# The node may listen on only one of the container's addresses.
port=${KVSTORE_HTTP_PORT:-9101}
for host in $hosts 127.0.0.1 ::1 $(hostname --all-ip-addresses); do
  reply=
  ask "$host" "$port" 'GET /readyz HTTP/1.0\r\n\r\n' -d ''
  [[ $reply =~ ^HTTP/1...(200|503) ]] && judge "$reply"
done
echo "The node is starting, or did not answer on port $port (KVSTORE_HTTP_PORT)"
exit 1
