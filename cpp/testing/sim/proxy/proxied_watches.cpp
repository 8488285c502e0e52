// A client behind the proxy that follows a counter with KV.WATCH.
//
// A watch begins after the earlier writes, and before the later writes of its connection. It then
// delivers each revision once and in order, until it is removed or ends with COMPACTED.
#include <algorithm>
#include <optional>

#include "testing/sim/proxy/application.hpp"

namespace kvcluster::sim {
namespace {

Index to_index(const kv::Reply& reply) {
  return Index(static_cast<std::uint64_t>(to_number(reply)));
}

class WatchingClient final : public Application {
 public:
  using Application::Application;

  [[nodiscard]] std::vector<Words> next_pipeline() override {
    counter_at_send_ = context_.feed.counter();
    std::vector<Words> commands = {!values_                ? Words{"KV.WATCH", Feed::kCounter}
                                   : random().chance(1, 4) ? Words{"KV.UNWATCH"}
                                                           : Words{"PING"}};
    if (random().chance(1, 2)) commands.push_back(Feed::make_increment());
    return commands;
  }

  void on_reply(const Words& command, const Response& response,
                std::span<const Words> /*rest*/) override {
    if (command[0] == "KV.WATCH") {
      next_ = to_index(*response.reply);
      first_value_ = context_.feed.counter(Index(next_.value() - 1)) + 1;
      values_.emplace(first_value_, first_value_);
      if (first_value_ <= counter_at_send_) report("KV.WATCH began before an earlier write");
    } else if (command[0] == "KV.UNWATCH") {
      if (to_number(*response.reply) != (values_ ? 1 : 0)) report("a watch ended without a notice");
      values_.reset();
    } else if (command[0] == "EVAL" && to_number(*response.reply) < first_value_) {
      report("KV.WATCH began after a later write of its connection");
    }
  }

  void on_push(const Response& push) override {
    const bool has_ended = is_push(push, "kv.unwatch");
    if (!values_ || !(has_ended || is_push(push, "kv.watch"))) return Application::on_push(push);
    const Index revision = to_index(push.items()[2]);
    if (has_ended) {
      const Bytes error = to_text(push.items().back());
      if (!error.starts_with("COMPACTED") || revision <= next_)
        report(fmt::format("a watch at revision {} ended with {}", next_.value(), error));
      return values_.reset();
    }
    values_->receive(context_.client, push);
    if (values_->known() != context_.feed.counter(revision))
      report(fmt::format("a watch has the wrong value at revision {}", revision.value()));
    next_ = std::max(next_, revision.next());
  }

 private:
  std::optional<CounterSequence> values_;  // while it watches
  Index next_;
  std::int64_t first_value_ = 0;
  std::int64_t counter_at_send_ = 0;
};

}  // namespace

std::unique_ptr<Application> make_watcher(const Application::Context& context) {
  return std::make_unique<WatchingClient>(context);
}

}  // namespace kvcluster::sim
