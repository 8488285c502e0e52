# ./dev bench: runs bench/, or one of the campaigns that measure.

help_bench() {
  case ${1-} in
    --job-queues) print_program_help tests.campaigns.job_queues --help && return ;;
    --outages) print_program_help tests.campaigns.outages --help && return ;;
  esac
  cat <<'HELP'
usage: ./dev bench [OPTIONS]
       ./dev bench --bounds | --job-queues | --outages [FURTHER OPTIONS]

Benchmark against Redis and etcd, and write docs/results/benchmarks.md and the README's figures.
The command first builds the server of ./dev release in build/release, unless KVCLUSTER_BIN_DIR is
set. The run then takes about 10 minutes. It installs the current Redis with micromamba or conda.

Options:
  --only NAME      Run one benchmark and update its section (repeatable): zones, replicated,
                   throughput, large-values, proxies, features or failover. These run only on
                   request: pipelines, footprint, and latency and disk-writes (which mount loop
                   devices as root).
  --filter REGEX   Run only the matching workloads and pipeline shapes.
  --loopback       Omit the pipelines with a delay between the nodes.
  --no-etcd        Omit etcd, whose build needs Go 1.21 or newer.
  --quick          Only check that the benchmarks work.
  --rounds N       Runs per workload and system (default: 3, or 1 with --quick).
  --directory DIR  Temporary data directory, on the disk to be measured (default: build).
  --output DIR     Output directory for benchmarks.md. Without it, --filter, --loopback and --quick
                   only print their results.
  --no-report      Print the results without writing benchmarks.md.

Other benchmarks, which the first argument selects:
    --bounds       Check the bounds on speed, such as the time of a failover. A run without options
                   checks them last. Further options are passed to pytest.
    --job-queues   Count the jobs that are lost under faults. Add --help for its options.
    --outages      Measure how long client libraries are out after faults, and count their errors,
                   repeated writes, lost pops, closed connections, missed messages and failed
                   reads. Add --help for its options.
HELP
}

bench_job_queues() {
  ensure_packages "${bench_packages[@]}" haproxy nftables ruby-sidekiq
  build_all bench
  use_venv
  python -m tests.campaigns.job_queues "$@" || fail "job queue benchmark"
  pass "job queue benchmark"
}

bench_outages() {
  ensure_client_packages
  ensure_packages nftables
  build_all test
  use_venv
  python -m tests.campaigns.outages "$@" || fail "outage benchmark"
  pass "outage benchmark"
}

bench_bounds() {
  build_all test
  begin_step "bounds on speed"
  use_venv
  python -m pytest tests/campaigns/speed "$@" || fail "bounds on speed"
  pass "bounds on speed"
}

bench_against_peers() {
  local code=0
  check_forwarded_options "$@"
  ensure_packages "${bench_packages[@]}"
  command -v npm >/dev/null || ensure_packages npm
  if [[ " $* " != *" --no-etcd "* ]]; then
    command -v go >/dev/null || ensure_packages golang-go
    quietly go -C bench/etcd list -m || fail "etcd needs Go 1.21 or newer (https://go.dev/dl)"
  fi
  build_all bench
  lock
  if [[ -z ${KVCLUSTER_BIN_DIR-} ]]; then
    compile optimized build/release -DKVCLUSTER_WHOLE_PROGRAM=ON kvstore kv_proxy
    [[ -f build/release/counting/trained ]] || fail "the training run produced no profile"
  fi
  unlock
  begin_step "benchmarks"
  use_venv
  KVCLUSTER_BIN_DIR=${KVCLUSTER_BIN_DIR:-$root/build/release} python -m bench "$@" || code=$?
  [[ $code -eq 0 ]] || fail "benchmarks (exit code $code)"
  [[ $# -gt 0 ]] || bench_bounds
  pass "benchmarks"
}

command_bench() {
  case ${1-} in
    --job-queues) bench_job_queues "${@:2}" ;;
    --outages) bench_outages "${@:2}" ;;
    --bounds) bench_bounds "${@:2}" ;;
    *) bench_against_peers "$@" ;;
  esac
}
