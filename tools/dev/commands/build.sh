# ./dev build: builds the programs and installs the Python package.

help_build() {
  cat <<'HELP'
usage: ./dev build

Build the programs in build/ and install the Python package in .venv/, without the dependencies of
the tests.
HELP
}

command_build() {
  check_options "" "$@"
  ensure_packages "${demo_packages[@]}"
  build_all "" kv_sim
  pass "programs in build/, Python package in .venv/"
}
