// The users and stored settings that a node had when it got its first password.
#pragma once

#include <set>
#include <string>

#include "base/bytes.hpp"
#include "kv/machine/state_machine.hpp"

namespace kvcluster::frontend {

inline constexpr BytesView kInheritedStateAdvice =
    "Anybody who could connect may have created them. Check them with ACL LIST and CONFIG GET, and "
    "undo those that you do not know. ACL SETUSER NAME on enables a user that is off. Then run "
    "CONFIG RESETSTAT on that node.";

// Returns the first few names. They are untrusted, so they are escaped and shortened.
[[nodiscard]] std::string list_names(const std::set<Bytes>& all);

struct InheritedState {
  // Omits the default user, and the settings that have their default value.
  [[nodiscard]] static InheritedState of(const kv::StateMachine& state);
  // Returns sentences that name them, or an empty string if there are none.
  [[nodiscard]] std::string describe() const;
  // Returns sentences that count those that `state` still has, or an empty string if it has none.
  // They are for the health report, which needs no login and therefore names no user.
  [[nodiscard]] std::string count(const kv::StateMachine& state) const;

  std::set<Bytes> users;
  std::set<Bytes> settings;
};

}  // namespace kvcluster::frontend
