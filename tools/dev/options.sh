# Prints the help of the current command, and rejects unknown options before anything is built.

dev_command="" # The command, with underscores for hyphens. Empty until main has found it.

# print_help [<argument>...]: prints the current command's help, or else the list of commands.
print_help() {
  if [[ -n $dev_command ]]; then "help_$dev_command" "$@"; else list_commands; fi
}

usage_error() {
  printf 'dev: %s\n\n' "$*" >&2
  print_help >&2
  verdict="usage"
  exit 2
}

# check_options <allowed options> [<argument>...]
check_options() {
  local allowed=$1 option
  shift
  for option in "$@"; do
    [[ " $allowed " == *" $option "* ]] || usage_error "unknown option $option"
  done
}

# Checks the arguments for a Python program. The command's help must list each option at the start
# of a line. The program checks the values.
check_forwarded_options() {
  local listed argument
  listed=$(print_help | sed -n 's/^  \(--[a-z-]*\).*/\1/p' | paste -sd' ')
  for argument in "$@"; do
    [[ ! $argument =~ ^--?[a-zA-Z] ]] || check_options "$listed" "${argument%%=*}"
  done
}

# print_program_help <module> [<argument>...]
# Prints the help of a Python program that describes its own options. Installs nothing, so it falls
# back to the command's help if .venv cannot run the program.
print_program_help() {
  [[ -x .venv/bin/python ]] && .venv/bin/python -B -m "$@" && return
  print_help
  printf '\nCould not list the further options. Check the arguments, or run ./dev test first.\n'
}
