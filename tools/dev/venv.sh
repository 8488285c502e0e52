# Creates .venv, and installs the Python package and its dependencies there.

# Prints the real path of a Python 3.11 or newer that has venv support (a separate Debian package)
# and C headers. Each candidate is executed, because a name on PATH may be a broken shim.
find_python() {
  local candidate
  for candidate in python3 python3.13 python3.12 python3.11 /usr/bin/python3; do
    "$candidate" - 2>/dev/null <<'PYTHON' && return
import ensurepip, os, sys, sysconfig, venv
header = os.path.join(sysconfig.get_path("include"), "Python.h")
if sys.version_info < (3, 11) or not os.path.exists(header):
    sys.exit(1)
print(os.path.realpath(sys.executable))
PYTHON
  done
  return 1
}

ensure_venv() {
  # A venv contains absolute paths, so it must be recreated if the tree was copied or moved.
  if grep -qsF "$root/.venv" .venv/bin/activate &&
    .venv/bin/python -c 'import pip, sys; sys.exit(sys.version_info < (3, 11))' 2>/dev/null; then
    return
  fi
  local python
  if ! python=$(find_python); then
    ensure_packages "${python_packages[@]}"
    python=$(find_python) || fail "no Python 3.11 or newer with venv and headers was found"
  fi
  begin_step "creating .venv with $("$python" --version)"
  rm -rf .venv
  quietly "$python" -m venv .venv
}

pip() {
  quietly .venv/bin/python -m pip --disable-pip-version-check --no-input "$@"
}

# source_digest [<further path>...]
# Prints a content hash of the package's native sources and settings. Ignores modification times.
source_digest() {
  find CMakeLists.txt pyproject.toml cmake cpp bindings "$@" -type f \
    -not -name '*.pyc' -print0 2>/dev/null | LC_ALL=C sort -z | xargs -0 sha256sum |
    sha256sum | cut -d' ' -f1
}

# Installs the build requirements into .venv. Building without isolation keeps pybind11 at a stable
# path, which allows incremental builds. Source-only dependencies then need setuptools and wheel.
ensure_build_tools() {
  ensure_venv
  local stamp=.venv/.build-tools requires
  [[ $stamp -nt pyproject.toml ]] && return
  mapfile -t requires < <(.venv/bin/python -c '
import tomllib
print(*tomllib.load(open("pyproject.toml", "rb"))["build-system"]["requires"], sep="\n")')
  pip install "${requires[@]}" setuptools wheel
  touch "$stamp"
}

# install_dependencies <extra>...: installs the package's dependencies, but not the package.
install_dependencies() {
  local requirements
  mapfile -t requirements < <(.venv/bin/python -c '
import sys, tomllib
project = tomllib.load(open("pyproject.toml", "rb"))["project"]
extras = [project["optional-dependencies"][name] for name in sys.argv[1:] if name]
print(*sum(extras, project["dependencies"]), sep="\n")' "$@")
  pip install "${requirements[@]}"
}

# Installs the package into .venv with `lab` and the given extra, unless the sources are unchanged.
# If no extra is given, any up-to-date installation is sufficient. The stamp has two lines: the
# digest of all sources, and that of the native sources.
install_package() {
  local extra=$1 digest native_digest stamp=.venv/.kvcluster-${1:-alone} stamps other
  digest=$(source_digest README.md LICENSE licenses python tests/cpp)
  stamps=("$stamp")
  [[ -n $extra ]] || stamps=(.venv/.kvcluster-*)
  grep -qsx "$digest" "${stamps[@]}" && return
  native_digest=$(source_digest)
  begin_step "installing the Python package into .venv"
  # This replaces the package for every extra, so remove all stamps of other source versions.
  for other in "$stamp" .venv/.kvcluster-*; do
    grep -qsx "$digest" "$other" || rm -f "$other"
  done
  CMAKE_BUILD_PARALLEL_LEVEL=$(jobs) pip install --no-build-isolation ".[lab${extra:+,$extra}]"
  printf '%s\n' "$digest" "$native_digest" >"$stamp"
}

ensure_python_linters() {
  ensure_venv
  local stamp=.venv/.linters
  [[ $stamp -nt pyproject.toml ]] && return
  begin_step "installing the Python linters into .venv"
  install_dependencies test dev
  touch "$stamp"
}

# Puts the package's commands and programs on PATH.
use_venv() {
  export VIRTUAL_ENV=$root/.venv PATH=$root/.venv/bin:$PATH
}
