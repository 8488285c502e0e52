# ./dev docs: builds the site with MkDocs, Doxygen and the programs in tools/docs/.

help_docs() {
  cat <<'HELP'
usage: ./dev docs [OPTIONS]

Build the documentation and the API references in build/site. Warnings are errors.

Options:
  --tables  First regenerate the committed lists of commands, settings and metrics.
HELP
}

run_doxygen() {
  mkdir -p build/site/reference/cpp
  { cat tools/docs/Doxyfile && echo "OUTPUT_DIRECTORY = build/site/reference/cpp"; } | doxygen -
}

command_docs() {
  check_options "--tables" "$@"
  build_all "" # The Python reference reads the docstrings of the native module.
  if [[ ${1-} == --tables ]]; then
    begin_step "reference tables"
    KVCLUSTER_BIN_DIR=$root/build .venv/bin/python tools/docs/reference_tables.py
  fi
  ensure_packages "${docs_packages[@]}"
  ensure_python_linters
  begin_step "documentation"
  NO_MKDOCS_2_WARNING=1 .venv/bin/mkdocs build --quiet --strict || fail "documentation"
  begin_step "C++ reference"
  run_doxygen || fail "C++ reference"
  pass "docs: open build/site/index.html"
}
