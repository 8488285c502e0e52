# ./dev upgrade-test: runs tests/campaigns/upgrade.

help_upgrade_test() {
  cat <<'HELP'
usage: ./dev upgrade-test [OPTIONS]

Upgrade three nodes from the last release to this build, under load and with faults. The first run
compiles two releases from the git history. The logs are written to build/upgrade.

Options:
  --seed N     Seed for the commands (default: random).
  --data-mb N  Data size for the measured raise of the level (default: 10).
HELP
}

command_upgrade_test() {
  check_forwarded_options "$@"
  command -v go >/dev/null || ensure_packages golang-go
  build_all test
  begin_step "upgrade"
  use_venv
  CMAKE_BUILD_PARALLEL_LEVEL=$(jobs) python -m tests.campaigns.upgrade "$@" || fail "upgrade"
  pass "upgrade"
}
