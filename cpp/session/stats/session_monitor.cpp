// MONITOR: a line for each command that this node takes from one of its own clients.
//
//   +1700000000.123000 [0 127.0.0.1:55555] "SET" "key" "value"
#include <fmt/format.h>

#include <array>

#include "session/local_limits.hpp"
#include "session/session.hpp"

namespace kvcluster::session {

void Session::run_monitor(Args /*args*/) {
  context_.monitors.insert(client_.id);
  reply_ok();
  messages_from_ = replies_.next_number();
}

void Session::show_to_monitors(Args args) {
  const WallMillis now = context_.view.wall();
  Bytes& lines = context_.monitored;
  lines += fmt::format("+{}.{:03}000 [{} {}]", now / 1000, now % 1000, asker().database,
                       client_.address);
  append_quoted_words(args, lines);
  lines += "\r\n";
}

void Session::push_monitored(BytesView lines) {
  if (!client_.closing) message_output().append(lines);
}

// As a subscription ends, by closing the connection.
void Session::end_forbidden_monitor() {
  if (!context_.monitors.contains(client_.id)) return;
  constexpr std::array<BytesView, 1> kWords = {"monitor"};
  kv::Meter meter = unlimited_meter(context_.view);
  if (client_.rights->judge(*find_local_command(kWords[0]), kWords, meter)) stop();
}

}  // namespace kvcluster::session
