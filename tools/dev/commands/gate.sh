# ./dev gate: runs the course's acceptance checks.

help_gate() {
  cat <<'HELP'
usage: ./dev gate [OPTIONS]

Run the acceptance checks (elections, retried writes, failover) and tag the commit.

Options:
  --no-tag  Do not create tags.
HELP
}

command_gate() {
  check_options "--no-tag" "$@"
  ensure_packages "${test_packages[@]}"
  build_all test
  use_venv
  local week
  for week in week11 week12; do
    begin_step "kvcluster gate $week"
    kvcluster gate "$week" "$@" || fail "gate $week"
  done
  pass "gate week11, week12"
}
