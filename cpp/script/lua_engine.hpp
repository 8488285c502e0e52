// Runs Lua scripts and functions for a state machine's reads and dry runs. A script accesses data
// through the same command handlers as a client, with the permissions of its user.
// A dry run is the leader's trial execution of a write before logging it (kv/machine/dry_run.hpp).
//
// The engine holds only caches. The source code is replicated state (kv/commands/scripting/).
//
// Thread-safety: not thread-safe.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "kv/acl/users.hpp"
#include "kv/commands/acl/user_permissions.hpp"
#include "kv/commands/scripting/script_engine.hpp"
#include "kv/subscriber_view.hpp"
#include "script/interpreter_cache.hpp"

namespace kvcluster::script {

class LuaEngine final : public kv::ScriptEngine {
 public:
  // Takes the cluster time of a script's TTLs, and returns that of its TIME in microseconds.
  using Clock = std::function<std::uint64_t(WallMillis)>;

  LuaEngine() = default;
  // Without `subscribers`, PUBLISH returns 0 and PUBSUB is not allowed. Without `clock`, TIME has
  // steps of 1 ms. `disabled` lists commands for kv::is_listed(), and must outlive this object.
  explicit LuaEngine(std::size_t cache_bytes, const kv::SubscriberView* subscribers = nullptr,
                     Clock clock = {}, BytesView disabled = {})
      : interpreters_(cache_bytes),
        subscribers_(subscribers),
        clock_(std::move(clock)),
        disabled_(disabled) {}

  Result<Reply> run(const kv::Program& program, const kv::ScriptRequest& request,
                    const kv::ReadContext& reading, const kv::WriteContext* writing) override;
  Status check_script(BytesView source, Meter& meter) override;
  Result<std::vector<kv::LibraryFunction>> check_library(BytesView source, Meter& meter) override;
  void evict(BytesView id) override { interpreters_.evict(id); }
  [[nodiscard]] std::size_t heap_bytes() const { return interpreters_.heap_bytes(); }

 private:
  // The result is valid until the next call. Requires: `users` contains `name`.
  const kv::UserPermissions& permissions_for(const std::shared_ptr<const kv::UserMap>& users,
                                             BytesView name);

  InterpreterCache interpreters_{64U << 20U};
  const kv::SubscriberView* subscribers_ = nullptr;
  Clock clock_;
  BytesView disabled_;
  std::shared_ptr<const kv::UserMap> users_;
  std::map<Bytes, kv::UserPermissions, std::less<>> permissions_;  // compiled from users_
};

}  // namespace kvcluster::script
