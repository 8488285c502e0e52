// Client-side caches behind the proxy, in each mode of CLIENT TRACKING, with and without REDIRECT.
//
// The rules of resp/push_order.cpp hold: a client's own write invalidates its key together with the
// reply, and the reply to a read follows the invalidations of earlier writes. With REDIRECT, these
// arrive within two more round trips of the target. A cache is empty by the time that the receiver
// of its invalidations joins another node. CLIENT ID never changes.
#include <algorithm>
#include <optional>

#include "testing/sim/proxy/application.hpp"

namespace kvcluster::sim {
namespace {

struct ClientCache {
  CachedCounters values;
  const Application::Context* reader = nullptr;
  const Application::Context* receiver = nullptr;  // of the invalidations
  std::int64_t receiver_id = 0;
  std::uint64_t invalidations = 0;
  Instant receiver_attached_at{};  // when the value was stored, or Instant::max() during a move
  std::int64_t overtaken = 0;      // a read has been answered since this value was acknowledged
};

// What the reader and the receiver have in common. One connection can be both.
class CacheConnection : public Application {
 public:
  CacheConnection(const Context& context, std::shared_ptr<ClientCache> cache)
      : Application(context), cache_(std::move(cache)) {}
  ~CacheConnection() override {
    cache_->values.clear();
    if (cache_->reader == &context_) cache_->reader = nullptr;
    if (is_receiver()) cache_->receiver = nullptr;
  }

  void on_push(const Response& push) override {
    ++cache_->invalidations;
    // A stopping node has forgotten the REDIRECT, and empties the cache with the reply to a write.
    const bool is_flush = Response{push.items().back()}.is_nil();
    if (!(is_receiver() || is_flush) || !invalidate(cache_->values, push))
      Application::on_push(push);
  }

  void on_idle() override {
    const CheckedConnection& connection = context_.connection;
    if (is_receiver() && connection.end().attached_at() > cache_->receiver_attached_at &&
        !connection.is_unprotected())
      check_at_least(INT64_MAX, "a move");
  }

 protected:
  [[nodiscard]] bool is_receiver() const { return cache_->receiver == &context_; }

  void on_id(const Response& response) {
    const std::int64_t id = to_number(*response.reply);
    if (id_.value_or(id) != id && !context_.connection.is_unprotected())
      report(fmt::format("CLIENT ID changed from {} to {}", *id_, id));
    id_ = id;
  }

  void check_at_least(std::int64_t value, BytesView event) const {
    const auto cached = cache_->values.find(Feed::kCachedKey);
    if (cached != cache_->values.end() && cached->second < value &&
        cache_->reader->client.is_open())
      report(fmt::format("still caches the value {} after {}", cached->second, event));
  }

  const std::shared_ptr<ClientCache> cache_;
  std::optional<std::int64_t> id_;
};

class RedirectTarget final : public CacheConnection {
 public:
  using CacheConnection::CacheConnection;

  [[nodiscard]] int protocol() const override { return protocol_; }

  [[nodiscard]] std::vector<Words> next_pipeline() override {
    due_ = std::exchange(next_due_, cache_->overtaken);
    if (protocol_ == 3) return {{"CLIENT", "ID"}};
    if (id_) return {{"PING"}};
    context_.connection.on_subscribed();
    return {{"CLIENT", "ID"}, {"SUBSCRIBE", "__redis__:invalidate"}};
  }

  void on_reply(const Words& command, const Response& response,
                std::span<const Words> rest) override {
    if (command[0] == "CLIENT") on_id(response);
    if (!rest.empty()) return;
    cache_->receiver = &context_;
    cache_->receiver_id = *id_;
    check_at_least(due_, "two round trips of its target");
  }

 private:
  const int protocol_ = random().chance(1, 2) ? 3 : 2;
  std::int64_t due_ = 0;
  std::int64_t next_due_ = 0;
};

class CachingClient final : public CacheConnection {
 public:
  CachingClient(const Context& context, std::shared_ptr<ClientCache> cache, bool redirects)
      : CacheConnection(context, std::move(cache)), target_(redirects ? cache_->receiver_id : 0) {
    cache_->reader = &context_;
    if (!redirects) cache_->receiver = &context_;
  }

  [[nodiscard]] bool is_done() const override {
    const Context* const receiver = cache_->receiver;
    if (is_receiver()) return false;
    return receiver == nullptr || cache_->receiver_id != target_ || !receiver->client.is_open() ||
           &receiver->connection.proxy() != &context_.connection.proxy() ||
           receiver->connection.is_unprotected();
  }

  [[nodiscard]] std::vector<Words> next_pipeline() override {
    acknowledged_ = context_.feed.acknowledged();
    invalidations_ = cache_->invalidations;
    own_value_.reset();
    if (!id_) return {{"CLIENT", "ID"}, tracking_command()};
    std::vector<Words> commands;
    if (!has_opted_in_) {
      commands.push_back(random().chance(1, 2) ? Words{"CLIENT", "ID"} : Words{"EXISTS", "none"});
      if (!cache_->values.empty() && random().chance(1, 2)) return commands;
      if (mode_ == "OPTIN") commands.push_back({"CLIENT", "CACHING", "YES"});
    }
    // A move may separate CLIENT CACHING from its read.
    has_opted_in_ = mode_ == "OPTIN" && !has_opted_in_ && random().chance(1, 3);
    if (has_opted_in_) return commands;
    commands.push_back({"GET", Feed::kCachedKey});
    if (random().chance(1, 2)) commands.push_back({"INCR", Feed::kCachedKey});
    return commands;
  }

  void on_reply(const Words& command, const Response& response,
                std::span<const Words> /*rest*/) override {
    if (command[0] == "INCR") own_value_ = to_number(*response.reply);
    if (command[1] == "ID") on_id(response);
    if (command[0] != "GET" && command[0] != "EXISTS") return;
    cache_->overtaken = acknowledged_;
    if (is_receiver()) check_at_least(acknowledged_, "the reply to a later read");
    if (command[0] == "GET") store(to_number(*response.reply));
  }

  void on_idle() override {
    CacheConnection::on_idle();
    const CheckedConnection& connection = context_.connection;
    const auto value = std::exchange(own_value_, std::nullopt);
    Host* const host = connection.replier();
    // Only whole frames keep a reply and its invalidation together.
    const bool has_frames = connection.end().is_stream() && !connection.has_exceeded_memory();
    if (value && is_receiver() && host != nullptr && has_frames &&
        !connection.is_ending_after_move() &&
        !may_delay_invalidation(context_.world, *host, connection.replier_asked_at()))
      check_at_least(*value, "its own write");
  }

 private:
  [[nodiscard]] Words tracking_command() const {
    Words command = {"CLIENT", "TRACKING", "ON"};
    if (!mode_.empty()) command.push_back(mode_);
    if (mode_ == "BCAST") command.insert(command.end(), {"PREFIX", Feed::kCachedKey});
    if (!is_receiver()) command.insert(command.end(), {"REDIRECT", std::to_string(target_)});
    return command;
  }

  void store(std::int64_t value) {
    if (value < acknowledged_)
      report(fmt::format("GET returned {} after {}", value, acknowledged_));
    cache_->values.clear();
    // On another connection, an invalidation can overtake the reply that it concerns.
    if (!is_receiver() && cache_->invalidations != invalidations_) return;
    cache_->values[Feed::kCachedKey] = value;
    const SimulatedProxy::Connection& receiver = cache_->receiver->connection.end();
    cache_->receiver_attached_at =
        receiver.node() == nullptr ? Instant::max() : receiver.attached_at();
  }

  const std::int64_t target_;
  const Bytes mode_ = Words{"", "OPTIN", "BCAST"}[random().below(3)];
  bool has_opted_in_ = false;
  std::optional<std::int64_t> own_value_;  // until it has been checked
  // These two are from the time at which the pipeline was sent.
  std::int64_t acknowledged_ = 0;
  std::uint64_t invalidations_ = 0;
};

}  // namespace

std::unique_ptr<Application> make_cache(const Application::Context& context) {
  return std::make_unique<CachingClient>(context, std::make_shared<ClientCache>(),
                                         /*redirects=*/false);
}

std::pair<Application::Factory, Application::Factory> redirected_cache() {
  const auto cache = std::make_shared<ClientCache>();
  return {[cache](const auto& context) { return std::make_unique<RedirectTarget>(context, cache); },
          [cache](const auto& context) {
            return std::make_unique<CachingClient>(context, cache, /*redirects=*/true);
          }};
}

}  // namespace kvcluster::sim
