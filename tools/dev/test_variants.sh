# ./dev test --asan, --tsan and --arm64: runs tests under sanitizers and under emulation.

# ThreadSanitizer's shadow mappings clash with the address randomization of newer kernels.
without_aslr() {
  if setarch -R true 2>/dev/null; then setarch -R "$@"; else "$@"; fi
}

# test_under_sanitizer <preset> [<further target>...]
test_under_sanitizer() {
  lock
  ensure_packages "${build_packages[@]}" "${clang_packages[@]}"
  compile "$1" "build/$1" tests "${@:2}"
  unlock
  begin_step "C++ tests ($1)"
  # The sanitizers look for llvm-symbolizer on PATH.
  PATH+=:/usr/lib/llvm-19/bin
  run_ctest "build/$1" || fail "C++ tests ($1)"
}

test_threads() {
  test_under_sanitizer tsan kvstore
  ensure_packages "${demo_packages[@]}"
  build_all test
  begin_step "servers (tsan)"
  use_venv
  without_aslr python -m pytest tests/campaigns/threads || fail "$step"
}

test_on_arm64() {
  local emulator libraries test tests=(base/base_test kv/kv_test kv/entry_cost_test
    script/script_test storage/storage_test storage/storage_wal_test)
  if [[ $(uname -m) != x86_64 ]] || ! grep -qx 'ID=debian' /etc/os-release; then
    fail "--arm64 requires Debian on x86-64. On an ARM64 machine, run ./dev test."
  fi
  # qemu-user 7.2 reserves memory for a mapped file, and a node maps at least 16 GiB.
  awk '/^(Mem|Swap)Total/ {kib += $2} END {exit kib <= 16 * 2^20}' /proc/meminfo ||
    fail "--arm64 requires more than 16 GiB of memory and swap. Add a swap file."
  ensure_packages "${arm64_packages[@]}"
  build_all test
  lock
  begin_step "unpacking the arm64 libraries"
  mapfile -t libraries < <(printf '%s\n' "${build_packages[@]}" | grep -e '-dev$')
  quietly cmake/arm64_sysroot.sh build/arm64-sysroot "${libraries[@]}"
  compile arm64 build/arm64 kvstore "${tests[@]#*/}"
  local preload=build/arm64/qemu_random_access.so
  g++ -Wall -Wextra -Werror -shared -fPIC -o "$preload" cmake/qemu_random_access.cpp
  unlock
  # CTest starts a process for each test, and the emulator would translate the code every time.
  IFS=';' read -ra emulator < <(grep -Po '^CMAKE_CROSSCOMPILING_EMULATOR:\w+=\K.*' \
    build/arm64/CMakeCache.txt)
  for test in "${tests[@]}"; do
    begin_step "${test#*/} (arm64)"
    LD_PRELOAD=$preload "${emulator[@]}" -U LD_PRELOAD "build/arm64/tests/cpp/$test" \
      --gtest_brief=1 || fail "$step"
  done
  begin_step "a cluster of x86-64 and ARM64 nodes"
  use_venv
  python -m pytest tests/campaigns/arm64 || fail "cluster of both architectures"
}
