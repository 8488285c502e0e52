# Lists and installs the Debian packages that the commands need.

# Required packages on Debian 12 and 13, and Ubuntu 24.04.
mapfile -t build_packages <cmake/debian_packages.txt
build_packages+=(ccache libgmock-dev libgtest-dev)
arm64_packages=(g++-aarch64-linux-gnu qemu-user)
demo_packages=(redis-tools) # The README and the quick start use redis-cli.
test_packages=("${demo_packages[@]}" doxygen dpkg-dev git haproxy iproute2 openssl ruby-sidekiq)
bench_packages=(e2fsprogs iproute2 libfuse3-dev redis-tools)
compat_packages=(
  dpkg-dev git haproxy iproute2 php-cli php-illuminate-queue php-illuminate-redis php-nrk-predis
  php-redis redis-tools ruby-redis ruby-sidekiq tcl
)
release_packages=(dpkg-dev git redis-tools) # redis-benchmark trains the profile-guided build.
# Docker is only unpacked, because installing it would start a daemon and change the firewall.
container_packages=(ca-certificates debootstrap iproute2 iptables libdevmapper1.02.1 runc)
deploy_test_packages=("${container_packages[@]}" "${release_packages[@]}" dbus-daemon systemd)
deploy_test_packages+=(dnsmasq-base nftables)
clang_packages=(clang-19 libclang-rt-19-dev llvm-19)
format_packages=(clang-format-19)
lint_packages=(clang-format-19 clang-tidy-19 git shellcheck systemd)
docs_packages=(doxygen)
python_packages=(python3 python3-venv python3-dev)

apt_updated=""

as_root() {
  if [[ $(id -u) -eq 0 ]]; then
    "$@"
  else
    sudo "$@"
  fi
}

apt() {
  as_root env DEBIAN_FRONTEND=noninteractive apt-get -y -o DPkg::Lock::Timeout=300 "$@"
}

# Retries while the package lists are locked, which is common just after boot. DPkg::Lock::Timeout
# does not cover that lock.
update_lists() {
  local log
  log=$(mktemp)
  for _ in {1..60}; do
    if apt update >"$log" 2>&1; then
      rm -f "$log"
      return
    fi
    grep -q 'lists/lock' "$log" || break
    sleep 5
  done
  tail -n 20 "$log" >&2
  rm -f "$log"
  printf 'apt-get update failed; using the existing package lists\n' >&2
}

ensure_packages() {
  command -v dpkg-query >/dev/null || fail "Debian or Ubuntu is required (dpkg-query not found)"
  local package missing=()
  for package in "$@"; do
    if [[ $(dpkg-query -W -f='${db:Status-Abbrev}' "$package" 2>/dev/null) != ii* ]]; then
      missing+=("$package")
    fi
  done
  [[ ${#missing[@]} -eq 0 ]] && return
  begin_step "installing Debian packages: ${missing[*]}"
  if [[ $(id -u) -ne 0 ]] && ! command -v sudo >/dev/null; then
    fail "sudo is missing; as root, run: apt-get install ${missing[*]}"
  fi
  if [[ -z $apt_updated ]]; then
    update_lists
    apt_updated=yes
  fi
  quietly apt install --no-install-recommends "${missing[@]}" ||
    fail "apt-get could not install: ${missing[*]}"
}

ensure_client_packages() {
  ensure_packages "${compat_packages[@]}"
  command -v npm >/dev/null || ensure_packages npm
  command -v javac >/dev/null || ensure_packages default-jdk-headless
  command -v mvn >/dev/null || ensure_packages maven
}

# redis-check-rdb in Debian's redis-tools is the server binary under another name. Installing the
# redis-server package instead would start a service.
ensure_redis_server() {
  command -v redis-server >/dev/null && return
  ln -sf "$(command -v redis-check-rdb)" .venv/bin/redis-server
}

# The lab's tests need a browser. Uses the chromium package on Debian, and Playwright's elsewhere.
ensure_browser() {
  command -v chromium >/dev/null && return
  if grep -qx 'ID=debian' /etc/os-release; then
    ensure_packages chromium
    return
  fi
  [[ -f .venv/.chromium ]] && return
  begin_step "installing Chromium with Playwright"
  quietly .venv/bin/playwright install --with-deps chromium && touch .venv/.chromium
}
