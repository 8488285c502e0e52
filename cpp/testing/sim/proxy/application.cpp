#include "testing/sim/proxy/application.hpp"

#include <algorithm>
#include <chrono>

#include "testing/sim/proxy/proxied_workloads.hpp"

namespace kvcluster::sim {
namespace {

constexpr Duration kIdleInterval = std::chrono::milliseconds(100);
constexpr std::size_t kSetupCommands = 2;

bool is_unsolicited(const Response& response) {
  constexpr BytesView kKinds[] = {"message",
                                  "pmessage",
                                  "smessage",
                                  "kv.watch",
                                  "kv.unwatch",
                                  "invalidate",
                                  "tracking-redir-broken"};
  return std::ranges::any_of(kKinds, [&](BytesView kind) { return is_push(response, kind); });
}

// The pipeline of an application that is in flight.
class PipelineInFlight {
 public:
  PipelineInFlight(Application& application, const Application::Context& context)
      : application_(application), context_(context) {}

  [[nodiscard]] bool empty() const { return next_ == commands_.size(); }

  [[nodiscard]] bool awaits_subscription() const {
    return !empty() && commands_[next_][0].ends_with("SUBSCRIBE");
  }

  void send() {
    const bool is_first = commands_.empty();
    commands_ = application_.next_pipeline();
    if (is_first) {
      commands_.insert(commands_.begin(), {{"SELECT", std::to_string(Feed::kDatabase)},
                                           {"HELLO", std::to_string(application_.protocol())}});
    }
    next_ = 0;
    first_own_ = is_first ? kSetupCommands : 0;
    for (const Words& command : commands_) context_.client.send(command);
    context_.connection.on_sent();
  }

  // Returns false if the connection cannot continue. `response` is not a push.
  [[nodiscard]] bool receive(const Response& response) {
    if (empty() && response.reply) {
      context_.client.report(Check::kProxy, "received a reply without a command");
      return false;
    }
    context_.connection.check(empty() ? Words() : commands_[next_], response);
    if (!response.ok()) return !response.reply && context_.client.is_open();
    const Words& command = commands_[next_++];
    context_.feed.on_reply(context_.client, command, response);
    if (next_ > first_own_)
      application_.on_reply(command, response, std::span(commands_).subspan(next_));
    if (empty()) context_.connection.on_answered();
    return true;
  }

 private:
  Application& application_;
  const Application::Context& context_;
  std::vector<Words> commands_;
  std::size_t next_ = 0;  // the first unanswered command
  std::size_t first_own_ = 0;
};

}  // namespace

// Messages wait behind a SUBSCRIBE that a silent peer delays, while the stream gets new frames.
// Random faults rarely cause a move at that time.
void ProxiedWorkloads::maybe_interrupt(const CheckedConnection& connection, Random& random) {
  const Host* const host = connection.replier();
  const Duration wait = now() - connection.replier_asked_at();
  if (world_.profile.proxy_link_fault_permille > 0 && host != nullptr &&
      wait > std::chrono::milliseconds(500) && wait < std::chrono::seconds(1) &&
      random.chance(1, 2))
    proxies_.back().fail_link(host->id(), std::chrono::seconds(2));
}

Task ProxiedWorkloads::run_application(RespClient& client, Application::Factory make) {
  Random& random = client.random();
  for (;;) {
    co_await client.sleep_up_to(std::chrono::milliseconds(500));
    CheckedConnection connection = connect_checked(client);
    const Application::Context context{world_, feed_, client, connection};
    const std::unique_ptr<Application> application = make(context);
    PipelineInFlight pipeline(*application, context);
    const Instant end = now() + std::chrono::seconds(random.between(5, 60));
    Instant send_at = now();
    for (std::optional<Instant> first_attached_at; now() < end && !application->is_done();) {
      if (pipeline.empty() && now() >= send_at) pipeline.send();
      const bool is_busy = !pipeline.empty();
      const Response response = co_await client.listen(
          is_busy ? kIdleInterval : std::min(kIdleInterval, send_at - now()));
      if (application->is_done()) break;
      const Instant attached_at = connection.end().replier_attached_at();
      if (response.reply && !first_attached_at) first_attached_at = attached_at;
      if (is_unsolicited(response)) {
        application->on_push(response);
        if (first_attached_at != attached_at) world_.coverage.hit(Path::kListenerMoved);
      } else if (!pipeline.receive(response)) {
        break;
      }
      if (!response.reply && pipeline.awaits_subscription()) maybe_interrupt(connection, random);
      if (is_busy && pipeline.empty()) send_at = now() + pause_(random, std::chrono::seconds(2));
      if (client.is_open() && !client.has_unread_output()) application->on_idle();
    }
    client.disconnect();
  }
}

}  // namespace kvcluster::sim
