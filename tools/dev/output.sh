# Prints the steps and the final PASS or FAIL line, and cleans up on exit.

step="start"
verdict=""
scratch="" # A temporary directory, which finish removes.

begin_step() {
  step=$*
  printf '==> %s\n' "$*"
}

fail() {
  verdict="FAIL: $*"
  printf '%s\n' "$verdict" >&2
  exit 1
}

pass() {
  verdict="PASS: $*"
  printf '%s\n' "$verdict"
}

# Exit trap. Cleans up and prints FAIL if the script failed without reporting a result.
finish() {
  local code=$?
  wait
  [[ -z $scratch ]] || rm -rf "$scratch"
  if [[ $code -ne 0 && -z $verdict ]]; then
    printf 'FAIL: %s (exit code %d)\n' "$step" "$code" >&2
  fi
}

# Runs a command and prints its output only on failure.
quietly() {
  local log code=0
  log=$(mktemp)
  "$@" >"$log" 2>&1 || code=$?
  if [[ $code -ne 0 ]]; then
    tail -n 60 "$log" >&2
  fi
  rm -f "$log"
  return "$code"
}
