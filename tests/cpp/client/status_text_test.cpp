#include "client/status_text.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <sstream>
#include <vector>

#include "client/reply_text.hpp"

namespace kvcluster::client {
namespace {

using kv::Reply;
using testing::ElementsAre;
using testing::HasSubstr;

Reply map(const std::vector<std::pair<std::string, Reply>>& fields) {
  std::vector<std::pair<Reply, Reply>> items;
  items.reserve(fields.size());
  for (const auto& [name, value] : fields) items.emplace_back(Reply::bulk(name), value);
  return Reply::map(std::move(items));
}

Reply boolean(bool value) { return {value}; }

Reply member(int id, bool connected, bool leader) {
  return map({{"id", Reply::integer(id)},
              {"role", Reply::bulk("voter")},
              {"peer_address", Reply::bulk("127.0.0.1:900" + std::to_string(id))},
              {"client_address", Reply::bulk("")},
              {"connected", boolean(connected)},
              {"leader", boolean(leader)},
              {"match_index", Reply::integer(50 + id)},
              {"installing_snapshot", boolean(false)}});
}

Reply status(std::vector<Reply> members) {
  return map({{"id", Reply::integer(1)},
              {"phase", Reply::bulk("serving")},
              {"role", Reply::bulk("leader")},
              {"leader", Reply::integer(1)},
              {"message", Reply::bulk("all is well: this node is the leader in term 7")},
              {"raft", map({{"term", Reply::integer(7)},
                            {"commit_index", Reply::integer(53)},
                            {"applied_index", Reply::integer(52)},
                            {"durable_index", Reply::integer(54)}})},
              {"state", map({{"keys", Reply::integer(3)},
                             {"state", Reply::bulk("0123456789abcdef0123456789abcdef")}})},
              {"members", Reply::array(std::move(members))}});
}

std::vector<std::string> split_lines(const std::string& text) {
  std::istringstream in(text);
  std::vector<std::string> lines;
  for (std::string line; std::getline(in, line);) lines.push_back(line);
  return lines;
}

TEST(StatusText, PrintsHealthFieldsAndMembers) {
  const std::string text =
      status_text(status({member(1, true, true), member(2, true, false), member(3, false, false)}));
  EXPECT_THAT(split_lines(text),
              ElementsAre("all is well: this node is the leader in term 7", "",  //
                          "id: 1", "role: leader", "leader: 1", "term: 7", "commit_index: 53",
                          "applied_index: 52", "keys: 3", "checksum: 0123456789ab", "",
                          "member  state          log  address",
                          "1       leader         54   127.0.0.1:9001",
                          "2       follower       52   127.0.0.1:9002",
                          "3       not connected  53   127.0.0.1:9003"));
}

TEST(StatusText, SevenMembersFitOnScreen) {
  std::vector<Reply> members;
  for (int id = 1; id <= 7; ++id) members.push_back(member(id, true, id == 1));
  const auto lines = split_lines(status_text(status(members)));
  EXPECT_LE(lines.size(), 23U) << "one line is reserved for the prompt";
  for (const std::string& line : lines) EXPECT_LE(line.size(), 80U) << line;
}

// A bootstrapping node reports no leader and no log.
TEST(StatusText, ToleratesMissingFields) {
  const std::string text = status_text(map({{"id", Reply::integer(1)},
                                            {"phase", Reply::bulk("bootstrapping")},
                                            {"message", Reply::bulk("waiting for node 2")}}));
  EXPECT_THAT(text, HasSubstr("waiting for node 2"));
  EXPECT_THAT(text, HasSubstr("phase: bootstrapping"));
}

TEST(StatusText, TextIsSummaryAndJsonIsComplete) {
  const Reply reply = status({member(1, true, true)});
  EXPECT_EQ(to_text(reply, Shape::kStatus), status_text(reply));
  EXPECT_THAT(to_json(reply, Shape::kStatus), HasSubstr("\"match_index\":51"));
}

}  // namespace
}  // namespace kvcluster::client
