// Applies a log entry to the state machine according to its kind.
#pragma once

#include "kv/codec/command_entry.hpp"
#include "kv/commands/describe_entry.hpp"
#include "kv/machine/state_machine.hpp"
#include "raft/log_entry.hpp"
#include "raft/message.hpp"

namespace kvcluster::replica {

// Returns the command's reply, or nil for other kinds of entries.
// Requires: `entry` is the next entry to apply, and was validated before it was appended.
kv::Reply apply_entry(kv::StateMachine& state, const raft::Entry& entry, bool needs_reply = true);
// A crash in a rehearsal is reported like one in apply_entry(). Requires: a command entry.
void rehearse_entry(kv::Rehearsal& rehearsal, const raft::Entry& entry);

// Commands must be validated before they are appended, because nodes apply log entries without
// checking them again.
[[nodiscard]] bool has_valid_commands(const raft::Message& message);

// The entry that this thread is applying, or nullptr. Only for the handler of a fatal signal: it
// stays set when an exception leaves apply_entry(), so that the resulting abort can report it.
[[nodiscard]] const raft::Entry* entry_being_applied();

// Extends kv::describe_entry() to all kinds of entries. Async-signal-safe.
[[nodiscard]] kv::EntryDescription describe_entry(const raft::Entry& entry);

}  // namespace kvcluster::replica
