# ./dev test PATTERN: finds the matching tests, and builds only what they need.

# Prints PATH::NAME for each C++ and Python test. The name of a C++ test is Suite.Case.
list_tests() {
  grep -rPzo --include='*_test.cpp' '(?m)^(TYPED_)?TEST(_[FP])?\(\K\s*\w+,\s*\w+' tests/cpp |
    tr -d ' \n' | tr ',\0' '.\n' | sed 's/:/::/'
  grep -rPo --include='test_*.py' '^((async )?def \Ktest_|class \KTest)\w+' tests/py | sed 's/:/::/'
}

# files_of <PATH::NAME>...
files_of() {
  printf '%s\n' "${@%%::*}" | LC_ALL=C sort -u
}

# run_cpp_tests <PATH::NAME>...: compiles only the files of these tests, and runs the tests.
run_cpp_tests() {
  local directory=build/edit setting fresh=() file program programs=() name flags
  setting=-DKVCLUSTER_SELECTED_TESTS=$(files_of "$@" | paste -sd';')
  lock
  ensure_packages "${build_packages[@]}"
  if ! is_configured "$directory" "$setting"; then
    begin_step "configuring (edit)"
    is_configured "$directory" || fresh=(--fresh)
    quietly cmake "${fresh[@]}" --preset edit "$setting" || fail "cmake --preset edit"
  fi
  compile edit "$directory" selected_tests
  for file in $(files_of "$@"); do
    program=$(grep -Po "^\Q$file\E \K.*" "$directory/selected_tests.txt") ||
      fail "$file is not built. Add it to its layer's CMakeLists.txt."
    [[ " ${programs[*]} " == *" $program "* ]] || programs+=("$program")
  done
  unlock
  # A long filter does not fit in an argument. Parameterized and typed tests have longer names.
  scratch=$(mktemp -d)
  flags=$scratch/flags
  printf -- '--gtest_filter=' >"$flags"
  for name in "${@#*::}"; do
    printf '%s:' "$name" "$name/*" "*/$name/*" "${name/./\/*.}"
  done >>"$flags"
  for program in "${programs[@]}"; do
    begin_step "${program##*/}"
    "$directory/$program" --gtest_brief=1 "--gtest_flagfile=$flags" || failed+=("${program##*/}")
  done
}

# Makes Python import the modules in python/ and the installed native libraries.
use_python_sources() {
  local package=$root/build/python/kvcluster
  rm -rf "$package"
  mkdir -p "$package"
  ln -s "$root"/python/kvcluster/* "$root"/.venv/lib/python*/site-packages/kvcluster/*.so* \
    "$package"
  export PYTHONPATH=${package%/*}
}

# run_python_tests <PATH::NAME>...: runs the tests. Installs the package only if necessary.
run_python_tests() {
  local options=()
  ensure_packages "${test_packages[@]}"
  # The tests of the documentation and the packaging inspect the installed package.
  if [[ ! $* =~ tests/py/(docs|release)/ ]] &&
    grep -qsx "$(source_digest)" .venv/.kvcluster-test; then
    lock
    compile release build "${build_settings[@]}" all
    use_python_sources
    unlock
  else
    build_all test
  fi
  ensure_redis_server
  ensure_browser || failed+=("Chromium installation")
  begin_step "Python tests"
  use_venv
  [[ $(files_of "$@" | wc -l) -eq 1 ]] || options=(--numprocesses "$(jobs)" --dist loadfile)
  python -m pytest "${options[@]}" "$@" || failed+=("Python tests")
}

test_matching() {
  local pattern=${1#./} tests cpp_tests python_tests failed=()
  check_options "" "${@:2}"
  tests=$(list_tests | grep -F -- "$pattern") ||
    fail "no test matches $pattern. Give a part of the name or the path of a C++ or Python test."
  mapfile -t cpp_tests < <(grep '^tests/cpp/' <<<"$tests")
  mapfile -t python_tests < <(grep '^tests/py/' <<<"$tests")
  begin_step "${#cpp_tests[@]} C++ and ${#python_tests[@]} Python tests match"
  [[ ${#cpp_tests[@]} -eq 0 ]] || run_cpp_tests "${cpp_tests[@]}"
  [[ ${#python_tests[@]} -eq 0 ]] || run_python_tests "${python_tests[@]}"
  [[ ${#failed[@]} -eq 0 ]] || fail "$(printf '%s; ' "${failed[@]}" | sed 's/; $//')"
  pass "tests that match $pattern"
}
