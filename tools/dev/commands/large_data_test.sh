# ./dev large-data-test: runs tests/campaigns/large_data.

help_large_data_test() {
  cat <<'HELP'
usage: ./dev large-data-test [OPTIONS]

Test three nodes that hold more data than fits in their memory. The test runs as root, and needs 25
times the data size on disk.

Options:
  --data-mb N     Data size of each node (default: 2000).
  --memory-mib N  Memory limit of each node (default: 256).
  --seconds N     Minimum duration of the runs at the full and at half the rate (default: 20).
  --timeout N     Seconds after which a step counts as unfinished (default: 1800).
  --seed N        Seed for the choice of keys (default: random).
  --output DIR    Directory for the logs, the results and the data (default: build/large-data).
HELP
}

command_large_data_test() {
  check_forwarded_options "$@"
  build_all test
  begin_step "large data"
  use_venv
  as_root env PATH="$PATH" PYTHONDONTWRITEBYTECODE=1 \
    python -m tests.campaigns.large_data "$@" || fail "large data"
  pass "large data"
}
