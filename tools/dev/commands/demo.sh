# ./dev demo: demonstrates a failover after the shortest possible build.

help_demo() {
  cat <<'HELP'
usage: ./dev demo [OPTIONS]

Build the server and the proxy, start three local nodes and demonstrate a failover.

Options:
  --evidence DIR  Directory for the logs and results (default: evidence/failover-TIME).
  --plan          Print the steps without running them.
HELP
}

# Builds only what the quick start needs, and installs the package in editable mode, without the
# native module.
build_for_demo() {
  lock
  ensure_packages "${build_packages[@]}"
  ensure_build_tools
  # Debian 12's pip lacks the short option -C.
  local install=(install --no-build-isolation --editable '.[lab]'
    --config-settings wheel.cmake=false)
  [[ -x .venv/bin/kvcluster ]] || SKBUILD_BUILD_DIR="" pip "${install[@]}" 2>/dev/null &
  compile release build "${build_settings[@]}" kvstore kv_proxy
  wait
  [[ -x .venv/bin/kvcluster ]] || SKBUILD_BUILD_DIR="" pip "${install[@]}" # Retry, showing errors.
  unlock
}

command_demo() {
  check_forwarded_options "$@"
  ensure_packages "${demo_packages[@]}"
  # Do not replace a full installation with the minimal one.
  if compgen -G '.venv/.kvcluster-*' >/dev/null; then build_all ""; else build_for_demo; fi
  begin_step "kvcluster demo failover"
  use_venv
  kvcluster demo failover "$@" || fail "demo"
  pass "demo"
}
