#include "replica/apply/apply_entry.hpp"

#include <absl/cleanup/cleanup.h>

#include <algorithm>
#include <atomic>
#include <variant>

#include "base/check.hpp"
#include "kv/commands/describe_entry.hpp"
#include "kv/machine/rehearsal.hpp"
#include "replica/genesis.hpp"

namespace kvcluster::replica {
namespace {

constinit thread_local std::atomic<const raft::Entry*> current_entry = nullptr;

// The fences emit no instructions. They keep the compiler from moving work across the store.
void set_current_entry(const raft::Entry* entry) {
  std::atomic_signal_fence(std::memory_order_seq_cst);
  current_entry.store(entry, std::memory_order_relaxed);
  std::atomic_signal_fence(std::memory_order_seq_cst);
}

kv::Reply dispatch_by_kind(kv::StateMachine& state, const raft::Entry& entry, bool needs_reply) {
  const kv::StateMachine::LogPosition position{entry.index, entry.term};
  switch (entry.kind) {
    case raft::EntryKind::kCommand:
      return state.apply(position, entry.payload.view(), needs_reply);
    case raft::EntryKind::kNoop:
      state.apply_empty(position, entry.payload.view(), /*is_configuration=*/false);
      break;
    case raft::EntryKind::kConfiguration: {
      const auto configuration = raft::decode_configuration(entry.payload.view());
      KV_CHECK(configuration.has_value(), "malformed configuration entry");
      state.apply_empty(position, entry.payload.view(), /*is_configuration=*/true);
      state.set_level(configuration->level);
      break;
    }
    case raft::EntryKind::kGenesis: {
      const auto genesis = decode_genesis(entry.payload.view());
      KV_CHECK(genesis.has_value(), "malformed genesis entry");
      state.apply_genesis(position, genesis->hash_key, entry.payload.view(),
                          genesis->configuration.level);
      break;
    }
  }
  return kv::Reply::nil();
}

}  // namespace

kv::Reply apply_entry(kv::StateMachine& state, const raft::Entry& entry, bool needs_reply) {
  set_current_entry(&entry);
  const absl::Cleanup clear = [] { set_current_entry(nullptr); };
  return dispatch_by_kind(state, entry, needs_reply);
}

void rehearse_entry(kv::Rehearsal& rehearsal, const raft::Entry& entry) {
  set_current_entry(&entry);
  const absl::Cleanup clear = [] { set_current_entry(nullptr); };
  rehearsal.run_entry(entry.index, kv::decode_command_entry(entry.payload.view()).value());
}

bool has_valid_commands(const raft::Message& message) {
  const auto* const append = std::get_if<raft::AppendEntries>(&message.body);
  if (append == nullptr) return true;
  return std::ranges::all_of(append->entries, [](const raft::Entry& entry) {
    return entry.kind != raft::EntryKind::kCommand ||
           kv::is_valid_command_entry(entry.payload.view());
  });
}

const raft::Entry* entry_being_applied() { return current_entry.load(std::memory_order_relaxed); }

kv::EntryDescription describe_entry(const raft::Entry& entry) {
  if (entry.kind == raft::EntryKind::kCommand) return kv::describe_entry(entry.payload.view());
  return {.command = "raft", .user = "none"};
}

}  // namespace kvcluster::replica
