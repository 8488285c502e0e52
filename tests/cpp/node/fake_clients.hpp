// Clients that record their replies.
#pragma once

#include <map>
#include <utility>

#include "node/ports.hpp"

namespace kvcluster::node {

class FakeClients final : public Clients {
 public:
  replica::RequestBatch& batch() override { return batch_; }
  void complete(replica::Completion&& completion) override {
    replies[completion.id] = std::move(completion.reply);
  }
  bool wants_reply(std::uint64_t /*request*/, bool /*is_optional*/) const override { return true; }
  std::optional<kv::QuotaSettings> quota_of(NodeId /*member*/) const override { return {}; }
  bool is_bound(BytesView /*name*/) const override { return false; }
  bool has_tracking_clients() const override { return false; }
  bool has_unread_replies(std::uint64_t /*connection*/) const override { return false; }
  replica::ClientWait client_wait(std::uint64_t /*connection*/) const override {
    return replica::ClientWait::kElection;
  }
  void on_entries_applied() override {}
  bool has_blocked_clients() const override { return false; }
  void notify(const AppliedEvents& /*events*/) override {}
  bool stop_reading() override { return false; }
  std::size_t pending_replies() const override { return 0; }
  void close_all() override {}

  std::map<std::uint64_t, kv::Reply> replies;

 private:
  replica::RequestBatch batch_;
};

}  // namespace kvcluster::node
