# ./dev release: builds the wheel, from which the programs in tools/release/ make the artifacts.

help_release() {
  cat <<'HELP'
usage: ./dev release [OPTIONS]

Write a tarball, a Debian package, a wheel, an image and SHA256SUMS to dist/. The profile-guided
build takes about 20 minutes. Nothing is published.

Options:
  --quick     Package the ordinary build, which has a slower server.
  --no-image  Omit the image, which requires root, Debian 12 and Python 3.11.
HELP
}

# The image installs the wheel, so the wheel must match the image's C library and Python.
can_build_image() {
  grep -qx 'VERSION_CODENAME=bookworm' /etc/os-release &&
    [[ $(.venv/bin/python --version) == "Python 3.11."* ]]
}

command_release() {
  check_options "--quick --no-image" "$@"
  local image=yes wheel_options=() image_options=()
  [[ " $* " != *" --no-image "* ]] || image=""
  lock
  ensure_packages "${build_packages[@]}" "${release_packages[@]}"
  ensure_build_tools
  install_dependencies release
  if [[ -n $image ]]; then
    can_build_image || fail "the image requires Debian 12 and Python 3.11 in .venv. Use --no-image."
    ensure_packages "${container_packages[@]}"
  fi
  if [[ " $* " == *" --quick "* ]]; then
    compile release build "${build_settings[@]}" all
    wheel_options=(--quiet)
    image_options=(--cache build/deployment)
  else
    SKBUILD_BUILD_DIR=build/release
    SKBUILD_CMAKE_DEFINE="KVCLUSTER_WHOLE_PROGRAM=ON"
    wheel_options=(--verbose)
  fi
  begin_step "building the wheel"
  scratch=$(mktemp -d)
  CMAKE_BUILD_PARALLEL_LEVEL=$(jobs) .venv/bin/python -m pip --disable-pip-version-check wheel \
    --no-deps --no-build-isolation --wheel-dir "$scratch" "${wheel_options[@]}" .
  unlock
  begin_step "checking and packaging the binaries"
  .venv/bin/python tools/release/packages.py "$scratch"/*.whl "$scratch/dist"
  rm -f dist/kvcluster[-_]*.{whl,tar*,deb} dist/SHA256SUMS
  install -D -m 644 -t dist "$scratch"/dist/*
  if [[ -n $image ]]; then
    begin_step "building the image"
    as_root env PYTHONPATH="$root" .venv/bin/python -B tools/release/images.py \
      "${image_options[@]}"
  fi
  (cd dist && sha256sum kvcluster[-_]*.{whl,tar*,deb} >SHA256SUMS)
  du -h dist/*
  pass "artifacts in dist/ (see docs/installation.md)"
}
