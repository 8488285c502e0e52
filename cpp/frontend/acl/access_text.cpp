#include "frontend/acl/access_text.hpp"

#include <fmt/format.h>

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

}  // namespace kvcluster::frontend
