# ./dev portability: runs tests/campaigns/portability.

help_portability() {
  cat <<'HELP'
usage: ./dev portability [OPTIONS]

Follow the README in other environments. The steps run as root, and need micromamba or conda.

Options:
  --only NAME      Run one step. All but oldest build the last commit.
                     debian-13  pip install and the examples, in a Debian 13 root
                     conda      the same with the newest Python of conda-forge
                     oldest     the clients, the plugin and the command line, with the lowest
                                versions that pyproject.toml allows
                     user       ./dev demo and ./dev test as the user nobody
  --pattern TEXT   Run only the matching tests in the step user.
  --directory DIR  Keep the root and the packages here (default: build/portability).
HELP
}

command_portability() {
  check_forwarded_options "$@"
  ensure_packages "${test_packages[@]}" "${python_packages[@]}" debootstrap
  build_all test
  ensure_redis_server
  ensure_browser
  begin_step "portability"
  use_venv
  as_root env PATH="$PATH:/usr/sbin" PYTHONDONTWRITEBYTECODE=1 \
    CMAKE_BUILD_PARALLEL_LEVEL="$(jobs)" python -m tests.campaigns.portability "$@" ||
    fail "portability"
  pass "portability"
}
