#include "frontend/acl/access_text.hpp"

#include <fmt/format.h>

#include "frontend/commands/command_docs.hpp"
#include "kv/commands/command_table.hpp"

namespace kvcluster::frontend {
namespace {

std::string sort_pattern_message(const kv::AccessDenial& denial) {
  return denial.object + " option of SORT denied due to insufficient ACL permissions.";
}

}  // namespace

std::string denial_message(const kv::AccessDenial& denial) {
  switch (denial.reason) {
    case kv::AccessDenial::Reason::kCommand:
      return fmt::format("NOPERM this user has no permissions to run the '{}' command",
                         denial.object);
    case kv::AccessDenial::Reason::kKey:
      return "NOPERM this user has no permissions to access one of the keys used as arguments";
    case kv::AccessDenial::Reason::kChannel:
      return "NOPERM this user has no permissions to access one of the channels used as arguments";
    case kv::AccessDenial::Reason::kSortPattern:
      return "ERR " + sort_pattern_message(denial);
    case kv::AccessDenial::Reason::kAllKeys:
      break;
  }
  return fmt::format("NOPERM this user has no permissions to access all keys that '{}' may reach",
                     denial.object);
}

std::string dry_run_message(const kv::AccessDenial& denial) {
  switch (denial.reason) {
    case kv::AccessDenial::Reason::kCommand:
      return fmt::format("This user has no permissions to run the '{}' command", denial.object);
    case kv::AccessDenial::Reason::kKey:
      return fmt::format("This user has no permissions to access the '{}' key", denial.object);
    case kv::AccessDenial::Reason::kChannel:
      return fmt::format("This user has no permissions to access the '{}' channel", denial.object);
    case kv::AccessDenial::Reason::kSortPattern:
      return sort_pattern_message(denial);
    case kv::AccessDenial::Reason::kAllKeys:
      break;
  }
  return fmt::format("This user has no permissions to access all keys that '{}' may reach",
                     denial.object);
}

std::optional<kv::AccessDenial> check_command_access(const kv::UserPermissions& permissions,
                                                     const kv::Command& command, Args args,
                                                     kv::Meter& meter, bool top_level) {
  if (auto denial = permissions.check(command, args, meter)) return denial;
  const bool lists_keys = command.name == "keys" || command.name == "scan";
  if (lists_keys && !top_level && !permissions.can_see_all_keys()) {
    return kv::AccessDenial{.reason = kv::AccessDenial::Reason::kAllKeys,
                            .object = Bytes(command.name)};
  }
  if (command.name != "kv.once" || args.size() < 4) return std::nullopt;
  const Args inner_args = args.subspan(3);
  const kv::Command* const inner = find_command(inner_args[0]);
  if (inner == nullptr || !inner->accepts_arity(inner_args.size()) || inner == &command)
    return std::nullopt;
  return check_command_access(permissions, *inner, inner_args, meter, /*top_level=*/false);
}

}  // namespace kvcluster::frontend
