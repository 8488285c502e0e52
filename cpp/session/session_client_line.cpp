// A connection's line in CLIENT LIST, CLIENT INFO and ACL LOG, with the names that Redis has for
// its fields. Those about Redis's own buffers and descriptors are left out.
#include <fmt/format.h>

#include <chrono>
#include <utility>

#include "session/session.hpp"

namespace kvcluster::session {

std::string Session::client_line() const {
  const HeldKeys* const held = context_.key_watches.held(client_.id);
  const std::pair<char, bool> all_flags[] = {
      {'O', context_.monitors.contains(client_.id)},
      {'P', !client_.subscribed.empty()},
      {'x', transaction_.active()},
      {'b', waiting() || (context_.pause && held_back())},
      {'t', held != nullptr},
      {'R', held != nullptr && held->is_broken},
      {'B', held != nullptr && held->tracking.mode == Tracking::Mode::kBroadcast},
      {'c', client_.closing},
      {'r', client_.readonly},
      {'e', client_.no_evict},
      {'T', client_.no_touch},
  };
  std::string flags;
  for (const auto& [letter, is_set] : all_flags) {
    if (is_set) flags += letter;
  }
  const Instant now = context_.view.now();
  const std::chrono::seconds second(1);
  const auto subscribed = [this](ChannelKind kind) { return client_.subscribed.of(kind).size(); };
  const std::size_t output = replies_.output_bytes();

  std::string line = fmt::format(
      "id={} addr={} laddr={} name={} age={} idle={} flags={} db={}", client_.id, client_.address,
      context_.view.client_address(), client_.name, (now - client_.since) / second,
      (now - client_.last_used) / second, flags.empty() ? "N" : flags, client_.database);
  line += fmt::format(
      " sub={} psub={} ssub={} multi={} multi-mem={}", subscribed(ChannelKind::kChannel),
      subscribed(ChannelKind::kPattern), subscribed(ChannelKind::kShard),
      transaction_.active() ? std::ssize(transaction_) : -1, transaction_.memory_bytes());
  line += fmt::format(" oll={} omem={} tot-mem={}", replies_.size(), output + held_bytes(),
                      output + memory_bytes());
  line += fmt::format(
      " cmd={} user={} redir={} resp={} lib-name={} lib-ver={} readonly={} min-index={}",
      client_.last_command, client_.user,
      held == nullptr ? -1 : static_cast<std::int64_t>(held->tracking.redirect),
      static_cast<int>(client_.version), client_.library_name, client_.library_version,
      client_.readonly ? 1 : 0, client_.min_index.value());
  return line;
}

}  // namespace kvcluster::session
