// A subscriber behind the proxy that changes its subscriptions, and writes in the same pipelines.
//
// It receives every message of a subscription once, and all messages in the order of the log. A
// subscription begins and ends after the writes before its command, and before its confirmation and
// the later writes of its connection. Once SUBSCRIBE is confirmed, the messages from before it
// arrive before the replies of the next pipeline.
#include <algorithm>
#include <array>

#include "kv/arguments.hpp"
#include "testing/sim/proxy/application.hpp"

namespace kvcluster::sim {
namespace {

struct Subscription {
  [[nodiscard]] bool matches(const kv::Publication& message) const {
    if (message.is_sharded != (kind == "S")) return false;
    return kind == "P" ? message.channel.starts_with(name.substr(0, name.size() - 1))
                       : message.channel == name;
  }
  [[nodiscard]] BytesView push_kind() const {
    return kind == "P" ? "pmessage" : kind == "S" ? "smessage" : "message";
  }

  Bytes kind;  // the prefix of its commands
  Bytes name;  // a pattern is a prefix and an asterisk
  bool is_active = false;
  std::size_t allowed = 0;  // the position from which it may receive messages
  std::size_t owed = 0;     // the position from which it must receive them
};

class SubscribingClient final : public Application {
 public:
  using Application::Application;

  [[nodiscard]] int protocol() const override { return protocol_; }

  [[nodiscard]] std::vector<Words> next_pipeline() override {
    context_.connection.on_subscribed();
    due_ = caught_up_;
    sent_ = past_ = messages().size();
    auto planned = subscriptions_;
    std::vector<Words> commands;
    for (std::uint64_t left = random().between(1, 4); left > 0; --left) {
      const bool may_write =
          protocol_ == 3 || std::ranges::none_of(planned, &Subscription::is_active);
      Subscription& chosen = planned[random().below(planned.size())];
      if (random().chance(2, 5)) {
        commands.push_back(may_write ? context_.feed.make_write(random()) : Words{"PING"});
        continue;
      }
      chosen.is_active = !chosen.is_active || random().chance(1, 4);
      commands.push_back(
          {chosen.kind + (chosen.is_active ? "SUBSCRIBE" : "UNSUBSCRIBE"), chosen.name});
    }
    return commands;
  }

  void on_reply(const Words& command, const Response& response,
                std::span<const Words> rest) override {
    for (Subscription& each : subscriptions_) check_received(each, due_);
    if (const auto position = context_.feed.position(command))
      past_ = std::max(past_, *position + 1);
    if (!command[0].ends_with("SUBSCRIBE")) return;
    std::size_t latest = messages().size();
    for (const Words& later : rest)
      latest = std::min(latest, context_.feed.position(later).value_or(latest));
    for (Subscription& each : subscriptions_) {
      if (each.name != command[1]) continue;
      if (command[0] == each.kind + "SUBSCRIBE") begin(each, latest);
      if (command[0] == each.kind + "UNSUBSCRIBE") end(each, latest);
    }
    if (!context_.connection.is_ending_after_move()) check_confirmation(command, response);
  }

  void on_push(const Response& push) override {
    const auto items = push.items();
    const auto subscription = std::ranges::find_if(subscriptions_, [&](const Subscription& each) {
      return each.is_active && is_push(push, each.push_kind()) && each.name == to_text(items[1]);
    });
    if (subscription == subscriptions_.end()) return Application::on_push(push);
    const auto position =
        context_.feed.position(to_text(items[items.size() - 2]), to_text(items.back()));
    if (!position || !subscription->matches(messages()[*position]))
      return report(subscription->name + " received a message that was not published to it");
    if (*position < std::max(subscription->allowed, last_))
      return report_message(*subscription, *position, "came twice, out of order or too early");
    for (Subscription& each : subscriptions_) check_received(each, *position);
    last_ = *position;
    subscription->allowed = subscription->owed = last_ + 1;
  }

 private:
  [[nodiscard]] const std::vector<kv::Publication>& messages() const {
    return context_.feed.messages();
  }

  // `latest` is the position before which the command must have taken effect.
  void begin(Subscription& subscription, std::size_t latest) {
    caught_up_ = sent_;
    if (std::exchange(subscription.is_active, true)) return;
    subscription.allowed = std::max(subscription.allowed, past_);
    subscription.owed = latest;
  }

  void end(Subscription& subscription, std::size_t latest) {
    Host* const host = context_.connection.replier();
    if (host != nullptr &&
        !may_unsubscribe_early(context_.world, *host, context_.connection.replier_asked_at()))
      check_received(subscription, past_);
    if (subscription.allowed > latest)
      report_message(subscription, subscription.allowed - 1, "came despite UNSUBSCRIBE");
    subscription.is_active = false;
  }

  void check_received(Subscription& subscription, std::size_t before) {
    for (; subscription.is_active && subscription.owed < before; ++subscription.owed) {
      if (subscription.matches(messages()[subscription.owed]))
        report_message(subscription, subscription.owed, "is missing");
    }
  }

  void check_confirmation(const Words& command, const Response& response) const {
    const bool is_sharded = command[0] == "SSUBSCRIBE" || command[0] == "SUNSUBSCRIBE";
    const auto count = std::ranges::count_if(subscriptions_, [&](const Subscription& each) {
      return each.is_active && (each.kind == "S") == is_sharded;
    });
    const auto items = response.items();
    if (items.size() != 3 || !kv::equals_ignoring_case(command[0], to_text(items[0])) ||
        to_text(items[1]) != command[1] || to_number(items[2]) != count)
      report(
          fmt::format("{} {} was not confirmed with the count {}", command[0], command[1], count));
  }

  void report_message(const Subscription& subscription, std::size_t position,
                      BytesView problem) const {
    const kv::Publication& message = messages()[position];
    report(fmt::format("the message {} on {} for {}SUBSCRIBE {} {}", message.message,
                       message.channel, subscription.kind, subscription.name, problem));
  }

  const int protocol_ = random().chance(2, 3) ? 3 : 2;
  std::array<Subscription, 6> subscriptions_{{{"", "feed.a"},
                                              {"", "feed.b"},
                                              {"", Feed::kCounter},
                                              {"S", "feed.a"},
                                              {"P", "feed.*"},
                                              {"P", Feed::kKeyspacePrefix + Bytes("*")}}};
  // These are positions in the Feed.
  std::size_t last_ = 0;       // of the last received message
  std::size_t sent_ = 0;       // its end when the pipeline was sent
  std::size_t past_ = 0;       // the same, or behind the pipeline's last answered write
  std::size_t caught_up_ = 0;  // sent_ of the last pipeline with a confirmed SUBSCRIBE
  std::size_t due_ = 0;        // caught_up_ when the pipeline was sent
};

}  // namespace

std::unique_ptr<Application> make_subscriber(const Application::Context& context) {
  return std::make_unique<SubscribingClient>(context);
}

}  // namespace kvcluster::sim
