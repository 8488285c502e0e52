#include "frontend/reply/client_errors.hpp"

#include <fmt/format.h>

#include <string>
#include <utility>

#include "kv/error_line.hpp"

namespace kvcluster::frontend {
namespace {

using Outcome = replica::Completion::Outcome;

// `index` is the write's log index, or 0 if it is unknown.
std::string uncertain_error(Index index) {
  return kv::error_line("UNCERTAIN",
                        {{"index", index == Index{} ? "" : std::to_string(index.value())}},
                        "the outcome is unknown and the write may still be applied. Retrying is "
                        "safe only in a session (KV.ONCE).");
}

std::string leader_changed_error() {
  return "TRYAGAIN the leader changed before the command was accepted. Retry the command.";
}

// The cluster may be running without this node, so redirect clients if an address is known.
std::string redirect_or_no_leader_error(const NodeView& view, std::uint16_t hash_slot) {
  const std::string address = view.leader_client_address();
  return address.empty() ? no_leader_error(view) : fmt::format("MOVED {} {}", hash_slot, address);
}

}  // namespace

std::string no_leader_error(const NodeView& view) {
  return fmt::format("CLUSTERDOWN no leader: {}", view.why());
}

std::string follower_error(const NodeView& view) {
  const NodeId leader = view.leader();
  if (leader == kNoNode) return no_leader_error(view);
  return kv::error_line("READONLY",
                        {{"leader", leader.value()}, {"address", view.leader_client_address()}},
                        fmt::format("node {} is a follower. Send the command to the leader.",
                                    view.options().id.value()));
}

std::optional<std::string> not_serving_error(const NodeView& view) {
  const node::Phase phase = view.phase();
  if (accepts_commands(phase)) return std::nullopt;
  const std::string message =
      fmt::format("LOADING node {} is {}", view.options().id.value(), to_string(phase));
  return is_stopping(phase) ? message + "; connect to another node" : message + ": " + view.why();
}

std::string unavailable_error(const NodeView& view) {
  return not_serving_error(view).value_or("LOADING no leader: " + view.why());
}

std::string not_leader_error(const NodeView& view, std::uint16_t hash_slot) {
  const NodeId leader = view.leader();
  if (leader == kNoNode) return redirect_or_no_leader_error(view, hash_slot);
  const bool forwards = view.options().follower_mode == settings::FollowerMode::kProxy;
  return forwards || leader == view.options().id ? leader_changed_error() : follower_error(view);
}

kv::Reply completion_reply(const NodeView& view, replica::Completion completion,
                           std::uint16_t hash_slot) {
  switch (completion.outcome) {
    case Outcome::kReplied:
      return std::move(completion.reply);
    case Outcome::kRefused:
      if (completion.reply.is_error()) return std::move(completion.reply);
      return kv::Reply::error("TRYAGAIN the node rejected the command. Retry the command.");
    case Outcome::kUncertain:
      return kv::Reply::error(uncertain_error(completion.index));
    case Outcome::kNotLeader:
      return kv::Reply::error(not_leader_error(view, hash_slot));
    case Outcome::kNoLeader:
      break;
  }
  if (const NodeId leader = view.leader(); leader != kNoNode) {
    return kv::Reply::error(fmt::format(
        "TRYAGAIN the leader (node {}) did not accept the command in time. Retry the command.",
        leader.value()));
  }
  return kv::Reply::error(redirect_or_no_leader_error(view, hash_slot));
}

bool is_retryable(BytesView error) {
  return error.starts_with("LOADING ") || error.starts_with("TRYAGAIN ") ||
         error.starts_with("CLUSTERDOWN ");
}

kv::Reply as_loading(kv::Reply reply) {
  std::string& text = std::get<kv::ErrorReply>(reply.value).text;
  for (const BytesView code : {"TRYAGAIN ", "CLUSTERDOWN "}) {
    if (text.starts_with(code)) text.replace(0, code.size(), "LOADING ");
  }
  return reply;
}

}  // namespace kvcluster::frontend
