// The internal write that stores the epoch of a proxy.
#include "kv/commands/command_table.hpp"
#include "kv/state/proxy_epochs.hpp"

namespace kvcluster::kv {
namespace {

Reply fence_proxy(const WriteContext& context, const Request& request) {
  raise_proxy_epoch(context.keyspace.named(), request.args[0],
                    static_cast<std::uint64_t>(request.numbers[0]));
  return Reply::ok();
}

bool is_valid_fence(const Request& request) {
  return positive_number(request) && request.args[0].size() == kProxyIdBytes;
}

}  // namespace

constexpr CommandFamily kProxyCommands = {
    // number: the epoch; args: the ID
    {{.code = Operation::kFenceProxy,
      .write = fence_proxy,
      .write_path = exempt,
      .args = {1, 1, KeyPositions::kNone},
      .number_count = 1,
      .validate = is_valid_fence,
      .writes_user_data = false,
      .level = since<kSixthLevel>}},
};

}  // namespace kvcluster::kv
