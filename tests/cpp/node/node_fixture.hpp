// The fixture for tests of one or three whole nodes, in virtual time.
#pragma once

#include <gmock/gmock.h>

#include <algorithm>
#include <chrono>
#include <deque>
#include <string>
#include <vector>

#include "kv/commands/encode_request.hpp"
#include "kv/machine/meta.hpp"
#include "node/test_node.hpp"

namespace kvcluster::node {

// Returns the error message, or an empty string on success.
template <typename T>
std::string error_of(const Result<T>& result) {
  return result ? "" : result.error().context;
}

class NodeTest : public ::testing::Test {
 protected:
  using Mode = replica::RequestBatch::Mode;

  NodeTest() { create(1); }

  // Replaces all nodes by empty ones that are not running.
  void create(std::uint8_t size) {
    nodes.clear();
    for (std::uint8_t id = 1; id <= size; ++id) nodes.emplace_back(id, size, clock);
  }
  // Starts or restarts all nodes, and makes the first one the leader.
  void start() {
    for (TestNode& each : nodes) ASSERT_EQ(error_of(each.start()), "");
    run();
    for (TestNode& each : nodes) each->transfer_leadership(NodeId(1));
    run();
  }
  void run(Duration duration = std::chrono::seconds(1)) {
    for (const Instant end = clock + duration; clock < end;
         clock += std::chrono::milliseconds(10)) {
      for (TestNode& from : nodes) {
        if (from.is_running()) from.step();
        for (TestNode& to : nodes) {
          if (&from != &to && from.is_running() && to.is_running()) from.send_to(to);
        }
      }
    }
  }

  // The methods below act on the first node.
  TestNode& first() { return nodes.front(); }
  CheckpointScheduler& scheduler() { return *first()->checkpoints(); }
  Index applied() { return first()->replica()->state().applied(); }
  const std::vector<std::string>& logged(const std::string& event) {
    return first().log.events[event];
  }
  std::string failure() { return first()->failure() ? first()->failure()->context : ""; }

  // Returns nil if no reply arrives.
  kv::Reply await_reply() {
    run(std::chrono::milliseconds(100));
    return first().clients.replies.try_emplace(last_request, kv::Reply::nil()).first->second;
  }
  void send_encoded(BytesView request, Mode mode = Mode::kWrite) {
    first().clients.batch().begin().append(request);
    first().clients.batch().commit(++last_request, /*connection=*/1, mode);
  }
  void send(const std::vector<BytesView>& args) {
    Bytes request;
    const bool is_write = kv::encode_request(args, {}, request).value().is_write;
    send_encoded(request, is_write ? Mode::kWrite : Mode::kRead);
  }
  kv::Reply call(const std::vector<BytesView>& args) {
    send(args);
    return await_reply();
  }
  kv::Reply save() {
    scheduler().saves().request(applied(), ++last_request);
    return await_reply();
  }
  kv::Reply backup(BackupRequest::Kind kind, std::uint64_t offset = 0) {
    scheduler().backups().submit(
        {.kind = kind, .reply_id = ++last_request, .backup = 1, .offset = offset});
    return await_reply();
  }
  void read_corrupt_record() {
    first()->guard([] { throw kv::CorruptRecord("bad record"); });
  }
  // Simulates a memory error in the state machine's metadata.
  void corrupt_meta(const std::function<void(kv::RestoredMeta&)>& change) {
    auto& state = const_cast<kv::StateMachine&>(first()->replica()->state());
    Bytes encoded;
    state.encode_meta(encoded);
    kv::RestoredMeta meta = kv::decode_meta(encoded).value();
    change(meta);
    encoded.clear();
    kv::encode(meta.meta, meta.counts, meta.hash, encoded);
    ASSERT_TRUE(state.restore(encoded));
  }
  void corrupt_checksum() {
    corrupt_meta([](kv::RestoredMeta& meta) { meta.hash.add(kv::Space::kData, "no", "record"); });
  }

  Instant clock{std::chrono::hours(1)};
  std::deque<TestNode> nodes;
  std::uint64_t last_request = 0;
};

}  // namespace kvcluster::node
