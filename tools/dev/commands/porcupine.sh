# ./dev porcupine: runs tests/campaigns/porcupine.

help_porcupine() {
  cat <<'HELP'
usage: ./dev porcupine [OPTIONS]

Check the histories of two chaos runs on three nodes with Porcupine, an independent linearizability
checker. The histories and the logs are written to build/porcupine.

Options:
  --only NAME  Make one run:
                 direct          clients that never resend a command
                 proxies         clients that retry, through proxies
                 direct-retries  the same without proxies (only on request; must fail)
  --minutes N  Duration of the faults in each run (default: 2).
  --seed N     Seed for the faults and the commands (default: random).
  --readonly   Use stale reads (READONLY). The check must then fail.
HELP
}

command_porcupine() {
  check_forwarded_options "$@"
  command -v go >/dev/null || ensure_packages golang-go
  build_all test
  begin_step "Porcupine"
  use_venv
  python -m tests.campaigns.porcupine "$@" || fail "Porcupine"
  pass "Porcupine"
}
