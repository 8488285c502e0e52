# ./dev fmt: formats the sources.

help_fmt() {
  cat <<'HELP'
usage: ./dev fmt

Format the C++ and Python sources in place.
HELP
}

command_fmt() {
  check_options "" "$@"
  ensure_packages "${format_packages[@]}"
  ensure_python_linters
  begin_step "clang-format"
  cpp_sources | xargs -r clang-format-19 -i
  begin_step "ruff"
  .venv/bin/ruff format --quiet
  .venv/bin/ruff check --quiet --fix --select I
  pass "formatted"
}
