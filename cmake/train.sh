#!/bin/sh
# Runs three nodes under the loads that the compiler is to optimize for (ProfileGuided.cmake).
#
# usage: train.sh PROGRAMS [REQUESTS]
#   PROGRAMS  the folder with kvstore and kv_bench
#   REQUESTS  of a pipelined load [200000]
#
# Needs 127.0.0.1 and some 600 MB in the working directory, and leaves nothing behind.
set -eu

programs=$1
requests=${2:-200000}
scratch=$(mktemp -d training.XXXXXX)
nodes=""

# A node writes its counts only when it ends in order.
stop_nodes() {
  status=$?
  for node in $nodes; do kill "$node" 2>/dev/null || true; done
  for node in $nodes; do wait "$node" || status=$?; done
  rm -rf "$scratch"
  exit $status
}
trap stop_nodes EXIT
trap 'exit 1' HUP INT TERM

# start ID [OPTION...]: sets `address`. The timeout is long, for machines that build other things.
start() {
  mkfifo "$scratch/ready-$1"
  "$programs/kvstore" --port 0 --data-dir "$scratch/node-$1" --log-level error --ready-fd 3 \
    --election-timeout-ms 1000-2000 --wal-segment-bytes 8388608 --wal-checkpoint-bytes 67108864 \
    --id "$@" 3>"$scratch/ready-$1" >/dev/null &
  nodes="$nodes $!"
  port=$(sed -n 's/.*"port": *\([0-9]*\).*/\1/p' "$scratch/ready-$1")
  address=127.0.0.1:${port:?node $1 did not start}
}

# load REQUESTS OPTION...: what kv_bench counts of itself is thrown away.
load() {
  GCOV_PREFIX=$scratch "$programs/kv_bench" --nodes "$all" --warmup 0 --tolerant --requests "$@" \
    >/dev/null
}

start 1
first=$address
all=$first
for id in 2 3; do
  start $id --join "$first"
  all=$all,$address
done

# The script counts in its keys, so it comes before they hold other values.
for command in eval set get mix hset lpush-rpop sadd zadd; do
  load "$requests" --depth 16 --command $command --keys $((requests / 2))
done
# Through followers; one at a time; long values; ranges.
load $((requests / 2)) --depth 16 --command mix --target all
load $((requests / 5)) --command mix
load $((requests / 20)) --depth 4 --command mix --value-bytes 4096
load $((requests / 50)) --ycsb e
