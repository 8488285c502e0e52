// Records in Space::kScript:
//   flags/<sha1>    u8 is_pinned | u8 flags
//   source/<sha1>   the source
//   ring/<position> the SHA-1 of a script that EVAL stored
//   next            the ring position to overwrite next, in decimal
#include "kv/commands/scripting/stored_scripts.hpp"

#include <fmt/format.h>

#include <string>

#include "base/check.hpp"
#include "base/codec.hpp"
#include "base/integer.hpp"
#include "kv/commands/scripting/sha1.hpp"
#include "kv/state/cluster_settings.hpp"

namespace kvcluster::kv {
namespace {

Bytes script_flags_record(BytesView sha1) { return Bytes("flags/").append(sha1); }
Bytes script_source_record(BytesView sha1) { return Bytes("source/").append(sha1); }

// Overwrites the oldest entry of the ring with `sha1`, which may be empty. Evicts the script in
// that entry, unless it has since been pinned.
void add_to_ring(Keyspace& keyspace, BytesView sha1) {
  constexpr BytesView kNext = "next";
  const auto position = static_cast<std::size_t>(
      parse_integer(keyspace.named().get(Space::kScript, kNext).value_or("0")).value_or(0));
  const Bytes record = "ring/" + std::to_string(position);
  const Bytes oldest(keyspace.named().get(Space::kScript, record).value_or(""));
  if (const auto script = find_script(keyspace, oldest); script && !script->is_pinned) {
    keyspace.named().erase(Space::kScript, script_flags_record(oldest));
    keyspace.named().erase(Space::kScript, script_source_record(oldest));
  }
  if (sha1.empty()) {
    keyspace.named().erase(Space::kScript, record);
  } else {
    keyspace.named().put(Space::kScript, record, sha1);
  }
  keyspace.named().put(Space::kScript, kNext, std::to_string((position + 1) % kMaxUnpinnedScripts));
}

}  // namespace

std::optional<StoredScript> find_script(const Keyspace& keyspace, BytesView sha1) {
  constexpr std::size_t kSha1Digits = 40;
  if (sha1.size() != kSha1Digits) return std::nullopt;
  const auto record = keyspace.named().get(Space::kScript, script_flags_record(sha1));
  if (!record) return std::nullopt;
  Decoder in(*record);
  return StoredScript{.is_pinned = in.boolean(), .flags = {in.u8()}};
}

BytesView script_source(const Keyspace& keyspace, BytesView sha1) {
  const auto source = keyspace.named().get(Space::kScript, script_source_record(sha1));
  KV_CHECK(source, "the source of a stored script must exist");
  return *source;
}

Status evict_scripts_to_fit(Keyspace& keyspace, std::uint64_t bytes) {
  const std::uint64_t limit = setting_count(keyspace, kMaxScriptSetting);
  const auto fits = [&] { return keyspace.sizes().scripts + bytes <= limit; };
  for (std::size_t i = 0; i < kMaxUnpinnedScripts && bytes <= limit && !fits(); ++i)
    add_to_ring(keyspace, {});
  if (fits()) return {};
  // A session can save this reply, so its text is part of the state.
  const char* const prefix = keyspace.level() < kSecondLevel ? "OOM " : kOomPrefix;
  return fail(ErrorCode::kLimitExceeded,
              fmt::format("{}stored scripts exceeded {} ({}). Run SCRIPT FLUSH or FUNCTION "
                          "DELETE, or raise the limit with CONFIG SET.",
                          prefix, kMaxScriptSetting, limit),
              LimitKind::kStoredScripts);
}

Status store_script(Keyspace& keyspace, BytesView source, StoredScript script) {
  const Bytes sha1 = sha1_hex(source);
  if (!find_script(keyspace, sha1)) KV_TRY(evict_scripts_to_fit(keyspace, source.size()));
  if (!script.is_pinned) add_to_ring(keyspace, sha1);
  Bytes flags;
  Encoder out(flags);
  out.boolean(script.is_pinned);
  out.u8(script.flags.bits);
  keyspace.named().put(Space::kScript, script_flags_record(sha1), flags);
  keyspace.named().put(Space::kScript, script_source_record(sha1), source);
  return {};
}

void erase_scripts(Keyspace& keyspace) {
  std::vector<Bytes> names;
  keyspace.named().scan(Space::kScript,
                        [&](BytesView name, BytesView) { names.emplace_back(name); });
  for (const Bytes& name : names) keyspace.named().erase(Space::kScript, name);
}

}  // namespace kvcluster::kv
