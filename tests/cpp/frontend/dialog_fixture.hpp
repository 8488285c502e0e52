// A fixture for tables of commands and their expected replies.
//
// Commands use the inline syntax. Replies are written as OK, -ERR text, :1, nil, "" or [a b], and
// the line breaks in a string as spaces. In an expected reply, "..." matches any text.
#pragma once

#include <fmt/format.h>

#include <initializer_list>

#include "frontend/users_fixture.hpp"
#include "wire/resp_reply_parser.hpp"

namespace kvcluster::frontend {

class DialogTest : public FrontendUsers {
 protected:
  struct Exchange {
    BytesView command;
    BytesView reply;
  };

  void expect(BytesView command, BytesView pattern) {
    start(command);
    const Bytes actual = finish();
    EXPECT_TRUE(matches(actual, pattern))
        << command.substr(0, 100) << "\n  expected: " << pattern << "\n  actual:   " << actual;
  }
  void expect(std::initializer_list<Exchange> dialog) {
    for (const auto& [command, pattern] : dialog) expect(command, pattern);
  }
  // Sends a command without running its requests.
  void start(BytesView command) { send_bytes(Bytes(command) + "\r\n"); }
  // Runs the pending requests, and returns all new replies.
  Bytes finish() {
    resume();
    const Bytes output = execute_pending();
    std::vector<kv::Reply> replies;
    wire::RespReplyParser parser;
    for (BytesView rest = output; !rest.empty(); rest.remove_prefix(parser.consumed())) {
      if (parser.parse(rest) != wire::RespReplyParser::Outcome::kReply) return "invalid RESP";
      replies.push_back(parser.take_reply());
    }
    return render(replies);
  }
  void expect_failure_without_catch_up(BytesView command) {
    start(command);
    reply(only_request().id, kv::Reply::error("ERR no read index"));
    EXPECT_EQ(finish(), "-ERR no read index") << command;
  }
  // Completes the pending query as if the peers had sent `answers`. Requires: node 2 is the only
  // connected peer.
  void answer_query(std::vector<kv::Reply> answers) {
    Presence& presence = parts().presence;
    presence.peer_lost(NodeId(2));
    reply(presence.poll(view.time).completions.at(0).id, kv::Reply::array(std::move(answers)));
    presence.peer_connected(NodeId(2));
  }
  MemberStatus& member(std::size_t id) { return view.node_status.members.at(id - 1); }
  // Adds the leader's view of a follower.
  raft::PeerStatus& add_follower(std::uint64_t id) {
    raft::PeerStatus& peer = view.node_status.core.peers.emplace_back();
    peer.id = NodeId(id);
    return peer;
  }

 private:
  static bool matches(BytesView text, BytesView pattern) {
    const std::size_t gap = pattern.find("...");
    if (gap == BytesView::npos) return text == pattern;
    if (!text.starts_with(pattern.substr(0, gap))) return false;
    for (std::size_t end = gap; end <= text.size(); ++end) {
      if (matches(text.substr(end), pattern.substr(gap + 3))) return true;
    }
    return false;
  }
  static Bytes render(const std::vector<kv::Reply>& items) {
    Bytes text;
    for (const kv::Reply& item : items)
      text.append(text.empty() ? "" : " ").append(render(item.value));
    return text;
  }
  static Bytes render(const kv::Reply::Value& value) {
    if (std::holds_alternative<kv::Nil>(value)) return "nil";
    if (const auto* status = std::get_if<kv::SimpleString>(&value)) return status->text;
    if (const auto* error = std::get_if<kv::ErrorReply>(&value)) return '-' + error->text;
    if (const auto* number = std::get_if<std::int64_t>(&value)) return fmt::format(":{}", *number);
    if (const auto* array = std::get_if<kv::Array>(&value))
      return fmt::format("[{}]", render(array->items));
    Bytes text = std::get<kv::BulkString>(value).bytes;
    std::erase(text, '\r');
    std::ranges::replace(text, '\n', ' ');
    return text.empty() ? R"("")" : text;
  }
};

inline constexpr BytesView kSyntaxReply = "-ERR syntax error";
inline constexpr BytesView kArityReply = "-ERR wrong number of arguments for ...";
inline constexpr BytesView kNotIntegerReply = "-ERR value is not an integer or out of range";

}  // namespace kvcluster::frontend
