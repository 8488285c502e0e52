# ./dev deploy-test: runs tests/campaigns/deployment.

help_deploy_test() {
  if selects_campaign "$@"; then
    print_program_help tests.campaigns.deployment "$@" --help
    return
  fi
  cat <<'HELP'
usage: ./dev deploy-test [--list | --only NAME [CAMPAIGN OPTIONS]]

Test the artifacts of ./dev release in containers and on Kubernetes. The campaigns run as root, in
private namespaces, and need micromamba or conda. The first run builds the artifacts of the last
release from the git history, to upgrade from them.

Options:
  --list       List the campaigns.
  --only NAME  Run one campaign. Add --help for its options.
HELP
}

selects_campaign() {
  [[ " $* " == *" --only"[\ =][!-]* ]]
}

command_deploy_test() {
  selects_campaign "$@" || check_forwarded_options "$@"
  ensure_packages "${deploy_test_packages[@]}"
  command -v npm >/dev/null || ensure_packages npm
  build_all test
  install_dependencies remote release
  begin_step "deployment"
  use_venv
  as_root env PATH="$PATH:/usr/sbin" PYTHONDONTWRITEBYTECODE=1 \
    python -m tests.campaigns.deployment "$@" || fail "deployment"
  pass "deployment"
}
