# ./dev fuzz: runs the libFuzzer targets of tests/fuzz/.

help_fuzz() {
  cat <<'HELP'
usage: ./dev fuzz [TARGET | all] [SECONDS]

Fuzz the network and disk parsers under AddressSanitizer and UBSan.

Arguments:
  TARGET   Fuzz target (default: all).
  SECONDS  Total time, split among the targets (default: 60 per target).

Targets:
HELP
  fuzz_targets | sed 's/^/  /'
}

fuzz_targets() {
  sed -n 's/^kv_fuzz(\([a-z_]*\) .*/\1/p' tests/fuzz/CMakeLists.txt
}

# fuzz_stat <label> <log>: prints the last value of a statistic in a fuzzer's log.
fuzz_stat() {
  grep -ao "$1 *[0-9]*" "$2" | tail -n 1 | grep -o '[0-9]*$' || echo "?"
}

# fuzz_target <target> <seconds>: runs the fuzzer, then minimizes its corpus.
fuzz_target() {
  local target=$1 seconds=$2 code=0 dir=build/fuzz
  local program=$dir/fuzz_$target log=$dir/log/$target.txt corpus=$dir/corpus/$target
  local seeds=("tests/fuzz/corpus/$target") flags=(-timeout=20 -rss_limit_mb=1024
    -malloc_limit_mb=128 -print_final_stats=1 "-artifact_prefix=$dir/crashes/$target-")
  case $target in
    resp | reply | frontend) flags+=(-dict=tests/fuzz/resp.dict) ;;
  esac
  mkdir -p "$dir/log" "$dir/crashes" "$corpus" "$dir/seeds/$target"
  seeds+=("$dir/seeds/$target")
  begin_step "fuzzing $target for $seconds s"
  "$program" "${flags[@]}" "-max_total_time=$seconds" "$corpus" "${seeds[@]}" >"$log" 2>&1 ||
    code=$?
  printf '%-12s %s executions, %s edges covered, %s inputs kept\n' "$target" \
    "$(fuzz_stat stat::number_of_executed_units: "$log")" "$(fuzz_stat cov: "$log")" \
    "$(find "$corpus" -type f | wc -l)"
  if [[ $code -ne 0 ]]; then
    local input
    input=$(grep -ao "$dir/crashes/$target-[a-z0-9-]*" "$log" | tail -n 1)
    grep -aE 'check failed at|runtime error|what\(\):|ERROR: ' "$log" | head -n 3 >&2
    printf 'log:    %s\nreplay: %s %s\n' "$log" "$program" "${input:-(no input was saved)}" >&2
    return 1
  fi
  rm -rf "$corpus.merged"
  mkdir "$corpus.merged"
  if "$program" -merge=1 -rss_limit_mb=1024 "$corpus.merged" "${seeds[@]}" "$corpus" \
    >>"$log" 2>&1; then
    rm -rf "$corpus"
    mv "$corpus.merged" "$corpus"
  fi
}

command_fuzz() {
  local target=all seconds="" targets=() failed=() tmp_root=/dev/shm
  if [[ $# -gt 0 && ! $1 =~ ^([0-9]+$|-) ]]; then
    target=$1
    shift
  fi
  if [[ $# -gt 0 && $1 =~ ^[1-9][0-9]*$ ]]; then
    seconds=$1
    shift
  fi
  check_options "" "$@"
  mapfile -t targets < <(fuzz_targets)
  if [[ $target != all ]]; then
    [[ " ${targets[*]} " == *" $target "* ]] ||
      fail "unknown fuzz target $target; valid targets: ${targets[*]}"
    targets=("$target")
  fi
  seconds=$((${seconds:-$((60 * ${#targets[@]}))} / ${#targets[@]}))
  lock
  ensure_packages "${build_packages[@]}" "${clang_packages[@]}"
  compile fuzz build/fuzz fuzzers
  unlock
  build/fuzz/fuzz_seeds build/fuzz/seeds
  # Prefer tmpfs, where syncs are free.
  [[ -w $tmp_root ]] || tmp_root=${TMPDIR:-/tmp}
  scratch=$(mktemp -d "$tmp_root/kv-fuzz-XXXXXX")
  export TMPDIR=$scratch ASAN_SYMBOLIZER_PATH=/usr/lib/llvm-19/bin/llvm-symbolizer
  for target in "${targets[@]}"; do
    fuzz_target "$target" "$((seconds > 0 ? seconds : 1))" || failed+=("$target")
  done
  [[ ${#failed[@]} -eq 0 ]] || fail "fuzz: ${failed[*]}"
  pass "fuzz: ${targets[*]}"
}
