# ./dev lint: runs the static checks, including those in tools/lint/.

help_lint() {
  cat <<'HELP'
usage: ./dev lint [OPTIONS]

Run clang-format, clang-tidy, ruff, mypy, codespell and shellcheck. Check the layers and the source
conventions, and validate deploy/.

Options:
  --quick  Run clang-tidy only on the files that were added after version 0.7.0 and differ from
           the last release, as CI does.
  --all    Also run clang-tidy on files that are unchanged since they passed.
HELP
}

check() {
  begin_step "$1"
  shift
  "$@" || lint_failed+=("$step")
}

cpp_sources() {
  find bench bindings cmake cpp tests -name '*.[ch]pp' | LC_ALL=C sort
}

run_clang_format() {
  cpp_sources | xargs -r clang-format-19 --dry-run -Werror
}

run_clang_tidy() {
  quietly cmake --preset dev -B build/lint -DCMAKE_UNITY_BUILD=ON &&
    .venv/bin/python tools/lint/clang_tidy.py --build build/lint --jobs "$(jobs)" "$@"
}

# The files in tools/dev/ share variables, so they are checked as parts of dev.
run_shellcheck() {
  shellcheck --external-sources --check-sourced dev .ci/run cmake/*.sh deploy/docker/*.sh \
    deploy/debian/p* deploy/helm/*/files/*.sh tests/campaigns/deployment/*/*.sh
}

# Prints the path of promtool. The prometheus package is only unpacked, because installing it would
# start a server.
find_promtool() {
  local dir=$root/build/promtool
  if [[ ! -x $dir/usr/bin/promtool ]]; then
    rm -rf "$dir"
    mkdir -p "$dir"
    (cd "$dir" && quietly apt-get -o APT::Sandbox::User=root download prometheus &&
      dpkg-deb -x prometheus_*.deb . && rm prometheus_*.deb) || return
  fi
  printf '%s\n' "$dir/usr/bin/promtool"
}

run_deploy_lint() {
  local promtool
  promtool=$(find_promtool) && .venv/bin/python tools/lint/deploy_files.py --promtool "$promtool"
}

command_lint() {
  check_options "--all --quick" "$@"
  lint_failed=()
  ensure_packages "${build_packages[@]}" "${lint_packages[@]}"
  ensure_python_linters
  check "clang-format" run_clang_format
  check "ruff check" .venv/bin/ruff check --quiet
  check "ruff format" .venv/bin/ruff format --quiet --check
  check "mypy" .venv/bin/mypy
  check "Python layers" env PYTHONPATH=python .venv/bin/lint-imports --no-cache --no-logo
  check "C++ layers" .venv/bin/python tools/lint/cpp_layers.py
  check "conventions" .venv/bin/python tools/lint/conventions.py
  check "codespell" .venv/bin/codespell
  check "shellcheck" run_shellcheck
  check "workflows" .venv/bin/check-jsonschema --quiet --builtin-schema vendor.github-workflows \
    .github/workflows/*.yml
  check "deploy" run_deploy_lint
  check "clang-tidy" run_clang_tidy "$@"
  [[ ${#lint_failed[@]} -eq 0 ]] || fail "lint: ${lint_failed[*]}"
  pass "lint"
}
