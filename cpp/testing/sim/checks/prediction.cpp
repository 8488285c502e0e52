#include "testing/sim/checks/prediction.hpp"

#include <fmt/format.h>

#include <utility>

#include "kv/machine/omitted_reply.hpp"

namespace kvcluster::sim {

Prediction::Prediction(const kv::DryRun& dry_run, kv::Reply reply) : reply_(std::move(reply)) {
  if (dry_run.aborted()) return;
  key_count_ = dry_run.keyspace().key_count();
  for (const kv::SpaceSpec& spec : kv::kSpaces) {
    for (const auto& [key, value] : dry_run.overlay().changes(spec.space)) {
      changes_.push_back({spec.space, key, value});
    }
  }
}

std::optional<std::string> Prediction::compare(const kv::Reply* reply, const kv::Keyspace& keyspace,
                                               const kv::Table& table) const {
  if (reply != nullptr && *reply != reply_ && !kv::is_omitted(reply_)) return "the reply";
  if (key_count_ && key_count_ != keyspace.key_count()) return "the number of keys";
  for (const auto& [space, key, value] : changes_) {
    if (table.get(space, key) != value) {
      return fmt::format("the {} record {:?}", kv::spec_of(space).name, key);
    }
  }
  return std::nullopt;
}

}  // namespace kvcluster::sim
