#include "client/status_text.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <string_view>
#include <vector>

#include "client/reply_text.hpp"

namespace kvcluster::client {
namespace {

constexpr std::size_t kShortChecksumLength = 12;

// Returns a field of a map reply, or nil if it is missing.
const kv::Reply& field(const kv::Reply& reply, std::string_view name) {
  static const kv::Reply kNil = kv::Reply::nil();
  const auto* map = std::get_if<kv::Map>(&reply.value);
  if (map == nullptr) return kNil;
  const auto found = std::ranges::find_if(
      map->items, [name](const auto& item) { return to_text(item.first, Shape::kPlain) == name; });
  return found == map->items.end() ? kNil : found->second;
}

std::string text(const kv::Reply& reply, std::string_view name) {
  const kv::Reply& found = field(reply, name);
  return found == kv::Reply::nil() ? "" : to_text(found, Shape::kPlain);
}

bool is_true(const kv::Reply& reply, std::string_view name) { return text(reply, name) == "true"; }

using Row = std::array<std::string, 4>;

// Describes a member as seen by the queried node. Only the leader knows the progress of the others.
Row member_row(const kv::Reply& member, const kv::Reply& status) {
  const bool is_self = text(member, "id") == text(status, "id");
  const std::string match = text(member, "match_index");
  std::string state = text(member, "role") == "learner" ? "learner" : "follower";
  if (is_true(member, "leader")) {
    state = "leader";
  } else if (!is_true(member, "connected")) {
    state = "not connected";
  } else if (text(member, "recently_active") == "false") {
    state = "not responding";
  } else if (is_true(member, "installing_snapshot")) {
    state = "installing snapshot";
  } else if (is_self && text(status, "role") != "follower") {
    state = text(status, "role");
  } else if (text(status, "leader") == "0") {
    state = "connected";
  }
  const std::string client = text(member, "client_address");
  const std::string log = is_self ? text(field(status, "raft"), "durable_index") : match;
  const bool unknown = log.empty() || (!is_self && log == "0");  // 0: no reply to this leader yet
  return {text(member, "id"), state, unknown ? "-" : log,
          client.empty() ? text(member, "peer_address") : client};
}

std::string table(const std::vector<Row>& rows) {
  const std::size_t last = rows.front().size() - 1;
  std::string out;
  for (const Row& row : rows) {
    out += '\n';
    for (std::size_t column = 0; column < last; ++column) {
      std::size_t width = 0;
      for (const Row& other : rows) width = std::max(width, other[column].size());
      out += fmt::format("{:<{}}  ", row[column], width);
    }
    out += row[last];
  }
  return out;
}

}  // namespace

std::string status_text(const kv::Reply& status) {
  const kv::Reply& raft = field(status, "raft");
  const kv::Reply& state = field(status, "state");
  std::string out = text(status, "message") + "\n\n";
  const auto line = [&out](const char* name, const std::string& value) {
    out += fmt::format("{}: {}\n", name, value);
  };
  line("id", text(status, "id"));
  if (text(status, "phase") != "serving") line("phase", text(status, "phase"));
  line("role", text(status, "role"));
  line("leader", text(status, "leader"));
  line("term", text(raft, "term"));
  line("commit_index", text(raft, "commit_index"));
  line("applied_index", text(raft, "applied_index"));
  line("keys", text(state, "keys"));
  line("checksum", text(state, "state").substr(0, kShortChecksumLength));
  std::vector<Row> rows{{"member", "state", "log", "address"}};
  if (const auto* members = std::get_if<kv::Array>(&field(status, "members").value)) {
    for (const kv::Reply& member : members->items) rows.push_back(member_row(member, status));
  }
  return out + table(rows);
}

}  // namespace kvcluster::client
