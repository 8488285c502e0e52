#include "kv/state/script_effects.hpp"

#include "kv/codec/operation_spec.hpp"

namespace kvcluster::kv {

void ScriptEffects::add(const Request& write, Meter& meter) {
  // Check the size before encoding. A script can pass one long string as thousands of arguments, so
  // the encoded write can be far larger than the script's memory.
  std::size_t bytes = 0;
  for (const BytesView argument : write.args) bytes += 1 + argument.size();
  meter.check_logged_size(writes_.size() + bytes);
  meter.retain(sizeof(std::size_t) + bytes);
  kv::encode(write, writes_);
  ends_.push_back(writes_.size());
  if (!denies_oom_ && write.operation != Operation::kPublish)
    denies_oom_ = is_deny_oom(write.operation);
}

void ScriptEffects::encode(const Reply& reply, BytesView user, Bytes& out,
                           FeatureLevel level) const {
  Bytes encoded_reply;
  kv::encode(reply, encoded_reply, level);
  Request request{.operation = Operation::kEffects, .args = {encoded_reply}, .user = user};
  for (std::size_t begin = 0; const std::size_t end : ends_) {
    request.args.push_back(BytesView(writes_).substr(begin, end - begin));
    begin = end;
  }
  kv::encode(request, out);
}

}  // namespace kvcluster::kv
