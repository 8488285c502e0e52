#!/bin/bash
# Prints the number of parallel jobs: one per CPU, but at most one per GiB of available memory,
# because asio and spdlog are expensive to compile.
set -eu
processors=$(nproc)
memory=$(awk '/^MemAvailable/ {print int($2 / 1048576)}' /proc/meminfo)
# /proc/meminfo does not reflect a container's memory limit. The files belong to cgroup v2 and v1.
for file in /sys/fs/cgroup/{memory.max,memory/memory.limit_in_bytes}; do
  limit=$(cat "$file" 2>/dev/null) || limit=max
  if [[ $limit != max ]] && ((limit >> 30 < memory)); then memory=$((limit >> 30)); fi
done
memory=$((memory > 1 ? memory : 1))
echo $((processors < memory ? processors : memory))
