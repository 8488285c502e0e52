# Configures and compiles the CMake builds.

# The programs, the tests, the Python package and the wheel that the tests build share one build
# directory, so each source is compiled once.
build_settings=(
  -DKVCLUSTER_BUILD_PYTHON=ON -DKVCLUSTER_STATIC_LIBRARIES=ON -DKVCLUSTER_WHOLE_PROGRAM=OFF
  -DKVCLUSTER_WARNINGS_AS_ERRORS=ON "-DPython_EXECUTABLE=$root/.venv/bin/python"
)
export SKBUILD_BUILD_DIR=build
export SKBUILD_CMAKE_DEFINE="KVCLUSTER_BUILD_TESTS=ON;KVCLUSTER_WARNINGS_AS_ERRORS=ON"

jobs() {
  "$root/cmake/jobs.sh"
}

# Serializes concurrent builds in this tree. Call unlock before starting a process that may outlive
# this script, because it would inherit the lock.
lock() {
  mkdir -p build
  exec 9>build/.dev.lock
  flock -n 9 || {
    begin_step "waiting for another ./dev in this tree to finish"
    flock 9
  }
}

unlock() {
  exec 9>&-
}

# is_configured <build directory> [-D<name>=<value>...]
# Succeeds if the directory is a Ninja build of this tree with the given settings.
is_configured() {
  local cache=$1/CMakeCache.txt setting
  [[ -f $1/build.ninja ]] || return
  grep -qsxF "CMAKE_HOME_DIRECTORY:INTERNAL=$root" "$cache" || return
  for setting in "${@:2}"; do
    setting=${setting#-D}
    grep -qx "${setting%%=*}:[A-Z]*=${setting#*=}" "$cache" || return
  done
}

# compile <preset> <build directory> [-D<name>=<value>...] <target>...
compile() {
  local preset=$1 directory=$2 settings=()
  shift 2
  while [[ $1 == -D* ]]; do
    settings+=("$1")
    shift
  done
  if ! is_configured "$directory" "${settings[@]}"; then
    begin_step "configuring ($preset)"
    quietly cmake --fresh --preset "$preset" "${settings[@]}" || fail "cmake --preset $preset"
  fi
  begin_step "compiling ($preset)"
  # Unlike -j, the variable also applies to nested builds.
  CMAKE_BUILD_PARALLEL_LEVEL=$(jobs) cmake --build "$directory" --target "$@"
}

# build_all <extra> <target>...: builds the programs and the targets, and installs the package.
build_all() {
  lock
  ensure_packages "${build_packages[@]}"
  ensure_build_tools
  # On the first build, download dependencies while compiling. install_package reports failures.
  [[ -f build/kv_client ]] || install_dependencies "$1" 2>/dev/null &
  compile release build "${build_settings[@]}" all "${@:2}"
  wait
  install_package "$1"
  unlock
}
