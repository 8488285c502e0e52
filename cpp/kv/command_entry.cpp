#include "kv/command_entry.hpp"

#include "base/codec.hpp"
#include "kv/command_table.hpp"
#include "kv/request.hpp"
#include "kv/user.hpp"

namespace kvcluster::kv {
namespace {

constexpr char kSenderMark = '\xF0';  // no request begins with it

// Of several commands with one operation, the shortest name is the general one: SET, not PSETEX.
BytesView command_name(Operation operation) {
  if (operation == Operation::kTransaction) return "exec";
  if (operation == Operation::kEffects) return "eval";
  BytesView name;
  for (const DataCommand* command : data_commands()) {
    const bool is_shorter = name.empty() || command->name.size() < name.size();
    if (command->operation == operation && is_shorter) name = command->name;
  }
  return name.empty() ? "internal" : name;
}

}  // namespace

void encode(const CommandEntry& entry, Bytes& out) {
  Encoder encoder(out);
  encoder.u64(entry.stamp());
  if (entry.sender != kNoNode) {
    out.push_back(kSenderMark);
    encoder.varint(entry.sender.value());
    encoder.u64(entry.forward_id);
  }
  encoder.raw(entry.request);
}

std::optional<CommandEntry> decode_command_entry(BytesView payload) {
  Decoder in(payload);
  const std::uint64_t stamp = in.u64();
  CommandEntry entry{.time = stamp & CommandEntry::kLatestTime,
                     .purges = (stamp & CommandEntry::kPurgesNothing) == 0};
  if (in.ok() && payload.substr(sizeof(stamp)).starts_with(kSenderMark)) {
    in.u8();
    entry.sender = NodeId(in.varint());
    entry.forward_id = in.u64();
  }
  entry.request = in.raw(in.remaining());
  return in.ok() ? std::optional(entry) : std::nullopt;
}

bool is_command_entry(BytesView payload) {
  const auto entry = decode_command_entry(payload);
  if (!entry) return false;
  if (entry->request.empty()) return true;
  const auto info = inspect_request(entry->request);
  return info && !info->is_scripting;
}

EntryDescription describe_entry(BytesView payload) {
  const BytesView request = decode_command_entry(payload).value_or(CommandEntry{}).request;
  if (request.empty()) return {.command = "clock", .user = "none"};
  const auto [operation, user] = summarize_request(request);
  return {.command = command_name(operation), .user = user.empty() ? kDefaultUser : user};
}

}  // namespace kvcluster::kv
