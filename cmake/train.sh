#!/bin/sh
# Runs the training workload for profile-guided optimization (ProfileGuided.cmake) on three nodes.
#
# usage: train.sh BIN_DIR [REQUESTS]
#   BIN_DIR   directory that contains kvstore and kv_proxy
#   REQUESTS  requests per pipelined workload (default: 200000)
#
# Needs redis-benchmark and redis-cli. Uses loopback and about 600 MB in the working directory.
# Removes its files on exit.
set -eu

bin_dir=$1
requests=${2:-200000}
scratch=$(mktemp -d training.XXXXXX)
processes=""
# A proxy listens on its node's port number, at this address.
proxy_host=127.0.0.2

# A process writes its profile only on a clean shutdown.
stop_processes() {
  status=$?
  for process in $processes; do kill "$process" 2>/dev/null || true; done
  for process in $processes; do wait "$process" || status=$?; done
  rm -rf "$scratch"
  exit $status
}
trap stop_processes EXIT
trap 'exit 1' HUP INT TERM

# start ID [OPTION...]: starts a node and its proxy, and sets `port`. The election timeout is long
# because the machine may be busy compiling.
start() {
  ports=$scratch/ports-$1.json
  "$bin_dir/kvstore" --port 0 --data-dir "$scratch/node-$1" --log-level error --ports-file "$ports" \
    --election-timeout-ms 3000-6000 --wal-segment-bytes 8388608 --wal-checkpoint-bytes 67108864 \
    --peer-secret-file "$scratch/peer-secret" --id "$@" >/dev/null &
  processes="$processes $!"
  deadline=$(($(date +%s) + 120))
  until [ -f "$ports" ]; do
    if ! kill -0 $! 2>/dev/null || [ "$(date +%s)" -ge $deadline ]; then
      echo "node $1 did not start" >&2 && exit 1
    fi
    sleep 0.1
  done
  port=$(sed -n 's/.*"port": *\([0-9]*\).*/\1/p' "$ports")
  "$bin_dir/kv_proxy" --nodes "127.0.0.1:$port" --listen "$proxy_host:$port" 2>/dev/null &
  processes="$processes $!"
  # A joining node does not serve until it has caught up.
  until reply=$(redis-cli -h $proxy_host -p "$port" DBSIZE 2>&1) && [ "$reply" = 0 ]; do
    [ "$(date +%s)" -lt $deadline ] || { echo "node $1 does not serve: $reply" >&2 && exit 1; }
    sleep 0.1
  done
}

# load PORT REQUESTS DEPTH COMMAND...: sends a command over 50 connections. Fails on an error reply.
load() {
  target=$1 count=$2 depth=$3
  shift 3
  redis-benchmark -p "$target" -n "$count" -P "$depth" -r $((requests / 2)) "$@" >/dev/null
}

# pipelined COMMAND...
pipelined() {
  load "$leader" "$requests" 16 "$@"
}

# mixed PORT REQUESTS DEPTH VALUE [HOST]: reads and writes at the same time.
mixed() {
  load "$1" "$2" "$3" -h "${5:-127.0.0.1}" GET key:$random &
  load "$1" "$2" "$3" -h "${5:-127.0.0.1}" SET key:$random "$4"
  wait $!
}

(umask 077 && od -An -N32 -tx1 /dev/urandom | tr -d ' \n' >"$scratch/peer-secret")
start 1
leader=$port
start 2 --join "127.0.0.1:$leader"
start 3 --join "127.0.0.1:$leader"
follower=$port

# redis-benchmark replaces this with 12 random digits.
random=__rand_int__
value=$random$(printf %088d 0)

pipelined SET key:$random "$value"
pipelined GET key:$random
pipelined HSET hash field:$random "$value"
pipelined LPUSH list "$value"
pipelined RPOP list
pipelined SADD set member:$random
pipelined ZADD zset $random member:$random
pipelined EVAL "return redis.call('INCR', KEYS[1])" 1 counter:$random
mixed "$leader" $((requests / 2)) 16 "$value"
mixed "$leader" $((requests / 2)) 1 "$value" $proxy_host
mixed "$follower" $((requests / 2)) 1 "$value" $proxy_host
# Requests through a follower, unpipelined requests, large values, streams and range reads.
mixed "$follower" $((requests / 4)) 16 "$value"
mixed "$leader" $((requests / 10)) 1 "$value"
mixed "$leader" $((requests / 40)) 4 "$random$(printf %04084d 0)"
load "$leader" $((requests / 4)) 16 XADD stream MAXLEN '~' 10000 '*' field "$value"
load "$leader" $((requests / 50)) 1 ZRANGE zset $random +inf BYSCORE LIMIT 0 50
