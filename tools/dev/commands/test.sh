# ./dev test: runs the whole suite. test_pattern.sh and test_variants.sh have the other modes.

help_test() {
  cat <<'HELP'
usage: ./dev test [PATTERN | OPTIONS]

Build and run the unit, simulator and process tests, and the notebooks.

With PATTERN, build and run only the C++ and Python tests whose PATH::NAME contains that text, such
as cpp/replica/, RaftElection or test_backup.py.

Options:
  --all    Run the random loops and tables of variants in full, and add the mutants and the tests
           of packaging.
  --asan   Run only the C++ tests, under AddressSanitizer and UBSan.
  --tsan   Run only the C++ tests and three servers, under ThreadSanitizer.
  --arm64  Cross-compile into build/arm64, and run the state machine and storage tests and a
           cluster of both architectures under qemu-user.
HELP
}

# run_ctest <build directory> [<ctest option>...]
run_ctest() {
  local command=(ctest "${@:2}")
  # This suite is slow under a sanitizer, and it is single-threaded, so it cannot contain a race.
  [[ $1 != build/tsan ]] ||
    command=(without_aslr ctest --exclude-regex '^Commands/CorruptRecordTest')
  "${command[@]}" --test-dir "$1" --output-on-failure --no-tests=error -j 2
}

# build_and_run_cpp_tests [<ctest option>...]
build_and_run_cpp_tests() {
  # Bash makes a background job ignore Ctrl-C.
  trap - INT
  # The Python tests run real servers meanwhile, which must get the processor first.
  renice -n 10 -p "$BASHPID" >/dev/null
  lock
  compile release build "${build_settings[@]}" tests || return
  unlock
  run_ctest build "$@"
}

# The Python tests are idle a third of the time, so the C++ tests are built and run beside them.
test_natively() {
  local failed=() ctest_selection=() pytest_selection=() cpp_job cpp_log=build/cpp-tests.log
  local wheel_tests=tests/py/release/test_wheel.py
  if [[ ${1-} != --all ]]; then
    ctest_selection=(--exclude-regex '^Mutants[.]')
    pytest_selection=(-m 'not full')
  fi
  ensure_packages "${test_packages[@]}"
  build_all test
  ensure_redis_server
  ensure_browser || failed+=("Chromium installation")
  begin_step "building and running the C++ tests in the background ($cpp_log)"
  build_and_run_cpp_tests "${ctest_selection[@]}" >"$cpp_log" 2>&1 &
  cpp_job=$!
  begin_step "Python tests"
  use_venv
  python -m pytest --numprocesses "$(($(jobs) + 1))" --dist loadfile "${pytest_selection[@]}" \
    --ignore "$wheel_tests" || failed+=("Python tests")
  begin_step "notebooks"
  # Third-party libraries in the notebook kernels emit warnings, so do not treat them as errors.
  python -m pytest --nbmake notebooks -o filterwarnings=default || failed+=("notebooks")
  begin_step "C++ tests"
  wait "$cpp_job" || failed+=("C++ tests")
  # Omit the progress lines of Ninja and CTest.
  grep -Ev '^\[[0-9]+/[0-9]+\] |^ +Start +[0-9]+: | Passed +[0-9.]+ sec$' "$cpp_log" || true
  # The wheel is built in the directory that the C++ tests were using.
  if [[ ${1-} == --all ]]; then
    begin_step "tests of the wheel"
    python -m pytest "$wheel_tests" || failed+=("tests of the wheel")
  fi
  [[ ${#failed[@]} -eq 0 ]] || fail "$(printf '%s; ' "${failed[@]}" | sed 's/; $//')"
}

command_test() {
  if [[ ${1-} == [^-]* ]]; then
    test_matching "$@"
    return
  fi
  check_options "--all --asan --tsan --arm64" "$@"
  local option
  [[ $# -gt 0 ]] || test_natively
  for option in "$@"; do
    export KVCLUSTER_FULL_TESTS=1
    case $option in
      --all) test_natively --all ;;
      --arm64) test_on_arm64 ;;
      --asan) test_under_sanitizer asan ;;
      --tsan) test_threads ;;
    esac
  done
  pass "tests${*:+ with $*}"
}
