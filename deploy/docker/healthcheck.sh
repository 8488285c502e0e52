#!/bin/bash
# Succeeds if the node in this container is alive and belongs to a cluster. It needs no leader.

# answers <host> <port> <request> <pattern of the first line of the reply>
answers() {
  local reply
  { printf '%b' "$3" >&0 && read -r -t 2 reply && [[ $reply =~ $4 ]]; } 2>/dev/null <>"/dev/tcp/$1/$2"
}

# Prints the value of a flag that the running kvstore was given as --name=value.
flag() {
  local file words
  for file in /proc/[0-9]*/cmdline; do
    mapfile -d '' words 2>/dev/null <"$file" || continue
    [[ ${words[0]##*/} == kvstore ]] || continue
    # Containers may share their process IDs, but never their mounts.
    [[ $(<"${file%/*}/mountinfo") == "$(</proc/self/mountinfo)" ]] || continue
    printf '%s\n' "${words[@]}" | sed -n "s/^--$1=//p"
    return
  done
}

fail_as_waiting() {
  echo "The node waits to join or form a cluster. Its log says why"
  exit 1
}

# Prints the cluster ID of a data directory, which is zero at first (docs/internals/format.md).
cluster_id() {
  local read=(od -An -tx1 -j36 -N16 "$1/identity")
  # Root cannot read the file if the container lacks CAP_DAC_OVERRIDE.
  "${read[@]}" || setpriv --reuid="$(stat -c %u "$1")" "${read[@]}"
} 2>/dev/null

directory=$(flag data-dir)
if [[ -e ${directory:-$KVSTORE_DATA_DIR}/FENCED ]]; then
  echo "The node serves nothing, because another cluster counts it as a member. See its log"
  exit 1
fi

# redis-server opens no HTTP port by default, and passes its address to kvstore in flags.
# An error such as NOAUTH also shows that the node is alive.
if [[ -z $KVSTORE_HTTP_PORT ]] && port=$(flag port) && [[ -n $port ]]; then
  [[ $(cluster_id "$directory") =~ ^[0\ ]+$ ]] && fail_as_waiting
  host=$(flag host)
  answers "${host:-127.0.0.1}" "$port" 'PING\r\n' '^[-+]' && exit 0
  # Docker may disable IPv6 in the container. A node on :: then has only IPv4 clients.
  [[ $host == :: ]] && answers 127.0.0.1 "$port" 'PING\r\n' '^[-+]' && exit 0
  echo "The node did not answer PING on port $port"
  exit 1
fi

# /healthz accepts plain HTTP even if the node requires TLS.
# The node may listen on only one of the container's addresses.
port=${KVSTORE_HTTP_PORT:-9101}
for host in 127.0.0.1 $(hostname --all-ip-addresses); do
  answers "$host" "$port" 'GET /healthz HTTP/1.0\r\n\r\n' '^HTTP/1.. 200 ' || continue
  { printf 'GET /readyz HTTP/1.0\r\n\r\n' >&0 && read -r -d '' -t 1 reason; } <>"/dev/tcp/$host/$port"
  [[ $reason == *bootstrapping* ]] && fail_as_waiting
  exit 0
done
echo "The node is starting, or /healthz did not return 200 on port $port (KVSTORE_HTTP_PORT)"
exit 1
