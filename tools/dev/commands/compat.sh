# ./dev compat: runs tests/campaigns/compatibility.

help_compat() {
  cat <<'HELP'
usage: ./dev compat [OPTIONS]

Run the test suites of Redis, Redis libraries and resp-compatibility against three nodes, and write
docs/results/compatibility.md. Some suites need Go 1.21 or newer.

Options:
  --only NAME              Run one suite and update its section.
  --redis-repository DIR   Run the tests in this Redis clone (its redis-server must be in PATH).
  --bullmq-repository DIR  Also run the tests in this BullMQ clone (Node.js 20.19 or newer).
  --resp-repository DIR    Use this clone of resp-compatibility instead of downloading it.
  --proxy [FILE...]        Run a third-party suite, or these files of it, directly and through the
                           proxy, and print the differences. The page is not updated.

Options for a trial run of one of this project's suites, which does not update the page:
  --scale FRACTION         Fraction of the full size (default: 1).
  --part NAME              Run one command family, library, program or source.
  --on-redis               Test Redis instead of a cluster.

Third-party suites:
  tcl         Redis's own tests
  redis-py    redis-py's tests
  clients     redis-py's tests, using kvcluster's clients
  resp        resp-compatibility
  huey, rq, kombu, asynq, redislock, bullmq: that library's tests

This project's suites:
  size        commands on large data, compared with Redis
  libraries   job libraries with large backlogs
  haproxy     applications behind a load balancer
  sentinel    Sentinel clients that read from replicas
  cluster     Redis Cluster clients
  juicefs     a JuiceFS file system while nodes are killed (needs FUSE)
  agents      agent frameworks while leaders are killed
  comparison  random commands, compared with current Redis and Valkey (needs micromamba or conda)
  scripts     Lua's libraries on random arguments, compared with Redis 7.4 (needs x86-64, and
              micromamba or conda)
  migration   import, diff and export, with the same servers as comparison
HELP
}

command_compat() {
  check_forwarded_options "$@"
  ensure_client_packages
  build_all test
  begin_step "compatibility"
  use_venv
  python -m tests.campaigns.compatibility "$@" || fail "compatibility"
  pass "compatibility"
}
