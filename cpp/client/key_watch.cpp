#include "client/key_watch.hpp"

#include <utility>

#include "client/error_kind.hpp"

namespace kvcluster::client {
namespace {

constexpr const char* kMalformedPush = "ERR the node sent a malformed watch notification";

// Returns true if the reply to a probe shows that the node knows a leader.
bool knows_leader(const kv::Reply& reply) {
  const auto* const error = std::get_if<kv::ErrorReply>(&reply.value);
  if (error == nullptr) return true;
  const ErrorKind kind = classify_error(error->text);
  return kind != ErrorKind::kRetryable && kind != ErrorKind::kUnknown;
}

}  // namespace

KeyWatch::KeyWatch(ClusterClient& cluster, std::vector<std::string> command,
                   std::chrono::milliseconds idle_timeout)
    : cluster_(cluster), command_(std::move(command)), idle_timeout_(idle_timeout) {}

Result<kv::Reply> KeyWatch::next() {
  while (true) {
    if (!established_) return establish();
    const auto message = receive();
    if (!message) {
      established_ = false;
      cluster_.switch_node();
      continue;
    }
    const auto* push = std::get_if<kv::Array>(&message->value);
    if (push == nullptr) continue;  // the reply to a probe
    if (auto event = handle_push(*push)) return std::move(*event);
  }
}

Result<kv::Reply> KeyWatch::establish() {
  auto reply = cluster_.call(command_, CommandKind::kRead);
  if (!reply) return reply;
  if (const auto* revision = std::get_if<std::int64_t>(&reply->value)) {
    resume_from(*revision);
    established_ = true;
  }
  return reply;
}

std::optional<kv::Reply> KeyWatch::receive() {
  Connection* const connection = cluster_.last_connection();
  if (connection == nullptr) return std::nullopt;
  auto message = connection->receive_until_idle(idle_timeout_);
  if (message && !*message) {
    // Silence may only mean that nothing changed. Probe with a read, which succeeds only if the
    // node can reach the leader. The key need not exist.
    const Deadline deadline = Clock::now() + idle_timeout_;
    if (!connection->send({"EXISTS", "kvcluster:probe"}, deadline)) return std::nullopt;
    message = connection->receive_until_idle(idle_timeout_);
  }
  if (!message || !*message || !knows_leader(**message)) return std::nullopt;
  return std::move(*message);
}

std::optional<kv::Reply> KeyWatch::handle_push(const kv::Array& push) {
  // kv.watch prefix revision [[kind key value]...], or kv.unwatch prefix oldest text
  if (push.items.size() != 4) return kv::Reply::error(kMalformedPush);
  if (const auto* const reason = std::get_if<kv::BulkString>(&push.items[3].value)) {
    return kv::Reply::error(reason->bytes);
  }
  const auto* const revision = std::get_if<std::int64_t>(&push.items[2].value);
  const auto* const changes = std::get_if<kv::Array>(&push.items[3].value);
  if (revision == nullptr || changes == nullptr) return kv::Reply::error(kMalformedPush);
  resume_from(*revision + 1);
  std::vector<kv::Reply> rows;
  for (const kv::Reply& change : changes->items) {
    std::vector<kv::Reply> row{push.items[2]};
    if (const auto* const parts = std::get_if<kv::Array>(&change.value)) {
      for (const kv::Reply& part : parts->items) {
        if (!std::holds_alternative<kv::Nil>(part.value)) row.push_back(part);
      }
    }
    rows.push_back(kv::Reply::array(std::move(row)));
  }
  if (rows.empty()) return std::nullopt;  // a progress notification
  return kv::Reply::array(std::move(rows));
}

void KeyWatch::resume_from(std::int64_t revision) {
  command_.resize(2);
  command_.insert(command_.end(), {"FROM", std::to_string(revision)});
}

}  // namespace kvcluster::client
