#include "server/waiting_clients.hpp"

#include <algorithm>
#include <asio/post.hpp>
#include <ranges>
#include <tuple>
#include <utility>

#include "kv/queue/popped.hpp"
#include "session/client_errors.hpp"

namespace kvcluster::server {
namespace {

using session::ChannelKind;
using session::Session;

// A watcher is told nothing more while so much waits for it in its connection.
constexpr std::size_t kWatchOutput = std::size_t{256} << 10U;
// So many revisions are looked at for all watches together, half a millisecond's work, before the
// node turns to something else.
constexpr std::size_t kRevisionsOfATurn = std::size_t{1} << 14U;
// Between two parts of what a watcher has missed.
constexpr auto kTellPause = std::chrono::milliseconds(1);
// How often a watcher hears that it is up to date, when nothing that it watches changes.
constexpr auto kProgress = std::chrono::seconds(1);

// How often clients that wait for a key are looked after, beside their deadlines: whether there
// still is a cluster to wait for.
constexpr auto kWaitCheck = std::chrono::milliseconds(100);

// The pops of this time are confirmed by one entry, and return if the node dies before.
constexpr auto kConfirmPause = std::chrono::milliseconds(10);
// A worker may write down what it has popped, on another connection, before it asks for more
// (Celery does). It has so long for that.
constexpr auto kTimeToTakeOver = std::chrono::seconds(1);
// After so many bytes of messages the memory of their receivers is counted.
constexpr std::size_t kUncountedBytes = std::size_t{4} << 20U;

// A message as those get it who subscribe by one name.
struct Delivery {
  std::size_t count = 0;
  Bytes words;
  std::vector<std::uint64_t> connections;

  Delivery(ChannelKind kind, BytesView name, const kv::Publication& publication) {
    constexpr BytesView kNames[] = {"message", "pmessage", "smessage"};
    add(kNames[std::to_underlying(kind)]);
    if (kind == ChannelKind::kPattern) add(name);
    add(publication.channel);
  }
  void add(BytesView word) {
    wire::encode_bulk(word, words);
    ++count;
  }
};

}  // namespace

void WaitingClients::for_each(const Connections& connections,
                              const std::function<void(Session&)>& act) {
  for (const std::uint64_t id : connections) {
    ConnectedClient* const client = host_.find(id);
    if (client == nullptr) continue;
    std::ignore = client->connection->output();
    act(client->session);
    host_.after_progress(*client);
  }
}

void WaitingClients::changes_applied() {
  for_each(session::whose_users_changed(context_),
           [](Session& session) { session.users_changed(); });
  if (!context_.key_watches.empty() && !tell_armed_) tell_watchers(false);
  serve();
}

void WaitingClients::tell(const node::News& news) {
  if (news.skipped_to != Index{}) close_subscribers_before(news.skipped_to);
  for (const node::News::Message& message : news.messages) deliver(message);
  review_receivers();
  if (news.all_keys) context_.key_waits.review_all();
  for (const auto& [database, key] : news.keys) context_.key_waits.key_changed(database, key);
  serve();
}

// --- blocked commands ---

void WaitingClients::serve() {
  if (!context_.key_waits.any_is_due()) return;
  const kv::StateMachine* const state = context_.view.state();
  context_.key_waits.serve(
      state == nullptr ? Index{} : state->applied(),
      [state](const kv::AwaitedKey& key) { return session::supply_of(state, key); },
      [this](std::uint64_t connection, bool may_take) {
        bool claims = false;
        for_each({connection}, [&](Session& session) { claims = session.retry_blocked(may_take); });
        return claims;
      });
}

void WaitingClients::serve_soon() {
  if (!context_.key_waits.any_is_due() || std::exchange(serve_armed_, true)) return;
  asio::post(wait_timer_.get_executor(), [this, here = std::weak_ptr(alive_)] {
    if (here.expired()) return;
    serve_armed_ = false;
    serve();
  });
}

void WaitingClients::unblock() {
  for (const auto& [connection, answer] : std::exchange(context_.unblocked, {})) {
    for_each({connection}, [&](Session& session) { session.unblock(answer); });
  }
}

void WaitingClients::arm() {
  const bool confirms = !context_.with_unconfirmed_pops.empty() || !sent_pops_.empty();
  if (context_.key_waits.empty() && context_.key_watches.empty() && !confirms) return;
  const Instant now = context_.view.now();
  const Instant due =
      std::min(context_.key_waits.next_deadline(), now + (confirms ? kConfirmPause : kWaitCheck));
  if (wait_due_ <= due) return;
  wait_due_ = due;
  wait_timer_.expires_after(std::max(due - now, Duration::zero()));
  wait_timer_.async_wait([this, here = std::weak_ptr(alive_)](const asio::error_code& error) {
    if (error || here.expired()) return;
    wait_due_ = Instant::max();
    confirm_pops();
    look_after_waits();
    if (context_.key_waits.empty()) leader_seen_ = Instant{};  // asked anew with the next one
    arm();
  });
}

void WaitingClients::look_after_waits() {
  const session::NodeView& view = context_.view;
  session::KeyWaits& waits = context_.key_waits;
  const Instant now = view.now();
  if (!context_.key_watches.empty()) {
    const bool progress = now >= progress_due_;
    if (progress) progress_due_ = now + kProgress;
    tell_watchers(progress);
  }
  for_each(waits.take_overdue(now), [](Session& session) { session.unblock(kv::Reply::nil()); });
  if (!serves(view.phase()))
    for_each(waits.all(), [](Session& session) { session.retry_blocked(false); });
  if (view.leader() != kNoNode || leader_seen_ == Instant{}) {
    leader_seen_ = now;
  } else if (now - leader_seen_ > context_.options.patience_for_leader()) {
    const kv::Reply error = kv::Reply::error(session::not_leader_error(view, 0));
    for_each(waits.all(), [&error](Session& session) {
      if (session.waits_for_cluster()) session.unblock(error);
    });
  }
}

void WaitingClients::collect_sent_pops(ConnectedClient& client, Instant old) {
  if (client.connection->output_bytes() == 0) client.session.take_sent_pops(old, sent_pops_);
}

void WaitingClients::confirm_pops() {
  const Connections connections(context_.with_unconfirmed_pops.begin(),
                                context_.with_unconfirmed_pops.end());
  const Instant old = context_.view.now() - kTimeToTakeOver;
  for (const std::uint64_t id : connections) collect_sent_pops(*host_.find(id), old);
  if (sent_pops_.empty()) return;
  kv::encode_confirmation(sent_pops_, context_.batch.begin());
  context_.batch.commit(++next_confirmation_, 0, replica::RequestBatch::Mode::kWrite, Index{});
  confirming_[next_confirmation_] = std::exchange(sent_pops_, {});
}

// To confirm twice does no harm.
void WaitingClients::complete_confirmation(const replica::Completion& completion) {
  const auto pops = confirming_.extract(completion.id);
  if (pops.empty() || completion.outcome == replica::Completion::Outcome::kReplied) return;
  const bool forwards = context_.options.follower_mode == settings::FollowerMode::kProxy;
  if (!serves(context_.view.phase()) || !(forwards || context_.view.leads())) return;
  sent_pops_.insert(sent_pops_.end(), pops.mapped().begin(), pops.mapped().end());
  arm();
}

// --- subscribers ---

void WaitingClients::deliver(const node::News::Message& message) {
  const kv::Publication& publication = message.publication;
  if (!publication.is_sharded && publication.channel == session::kSwitchChannel) return;
  std::vector<Delivery> deliveries;  // first: subscribers may be closed while they are served
  const Connections skipped = context_.subscriptions.match(
      context_.view, publication.channel, publication.is_sharded,
      [&](ChannelKind kind, BytesView name, const auto& subscribers) {
        Delivery& delivery = deliveries.emplace_back(kind, name, publication);
        for (const auto& [connection, after] : subscribers) {
          if (after < message.index) delivery.connections.push_back(connection);
        }
      });
  for (const std::uint64_t id : skipped) {
    if (ConnectedClient* const client = host_.find(id)) {
      close_subscriber(*client, "matching the patterns exceeded --max-execution-time-ms");
    }
  }
  for (Delivery& each : deliveries) {
    Delivery delivery = std::move(each);  // one copy of the message at a time
    delivery.add(publication.message);
    push_to(delivery.connections, delivery.words.size(),
            [&](Session& session) { session.push_message(delivery.count, delivery.words); });
  }
}

// Not to patterns: who subscribes to `*` expects what was published, the same on every node.
void WaitingClients::tell_master_switch() {
  for (const Bytes& text : context_.master_switch.review(context_.view)) {
    const auto& channels = context_.subscriptions.of(ChannelKind::kChannel);
    const auto found = channels.find(session::kSwitchChannel);
    if (found == channels.end()) return;
    Delivery delivery(ChannelKind::kChannel, found->first,
                      {.channel = found->first, .message = {}});
    delivery.add(text);
    for (const auto& [connection, after] : found->second)
      delivery.connections.push_back(connection);
    push_to(delivery.connections, delivery.words.size(),
            [&](Session& session) { session.push_message(delivery.count, delivery.words); });
    review_receivers();
  }
}

void WaitingClients::tell_monitors() {
  if (context_.monitored.empty()) return;
  const Bytes lines = std::exchange(context_.monitored, {});
  push_to(Connections(context_.monitors.begin(), context_.monitors.end()), lines.size(),
          [&lines](Session& session) { session.push_monitored(lines); });
  review_receivers();
}

void WaitingClients::push_to(const Connections& connections, std::size_t bytes,
                             const std::function<void(Session&)>& act) {
  for (const std::uint64_t id : connections) {
    ConnectedClient* const client = host_.find(id);
    if (client == nullptr) continue;
    if (!std::exchange(client->got_messages, true)) {
      std::ignore = client->connection->output();  // it is to be flushed
      receivers_.push_back(id);
    }
    act(client->session);
    delivered_bytes_ += bytes;
    if (delivered_bytes_ > kUncountedBytes) review_receivers();
  }
}

void WaitingClients::review_receivers() {
  delivered_bytes_ = 0;
  for (const std::uint64_t id : std::exchange(receivers_, {})) {
    ConnectedClient* const client = host_.find(id);
    if (client == nullptr) continue;
    client->got_messages = false;
    const Session& session = client->session;
    if (client->connection->output_bytes() + session.held_bytes() <= session.output_limit()) {
      host_.after_progress(*client);
      continue;
    }
    ++context_.counters.slow_clients_closed;
    close_subscriber(*client, "its unread messages take more than half of --max-output-bytes");
  }
}

void WaitingClients::close_subscribers_before(Index index) {
  Connections connections;
  for (const ChannelKind kind : session::kChannelKinds) {
    for (const auto& [name, subscribers] : context_.subscriptions.of(kind)) {
      for (const auto& [connection, after] : subscribers) {
        if (after < index) connections.push_back(connection);
      }
    }
  }
  for (const std::uint64_t id : connections) {
    if (ConnectedClient* const client = host_.find(id)) {
      close_subscriber(*client, "this node installed a snapshot, and may have missed messages");
    }
  }
}

void WaitingClients::close_subscriber(ConnectedClient& client, std::string_view why) {
  const session::ClientState& state = client.session.client();
  log_.subscriber_closed(context_.view.now(), state.address, state.name, why);
  host_.close(client);
}

// --- watchers ---

// As far as each client takes it: what it has not taken yet stays in the ring.
void WaitingClients::tell_watchers(bool progress) {
  const replica::ChangeRing* const ring = context_.view.changes();
  if (ring == nullptr) return;
  bool all = true;
  std::size_t revisions = kRevisionsOfATurn;
  Connections connections = context_.key_watches.connections();
  std::ranges::rotate(connections, std::ranges::lower_bound(connections, tell_first_));
  for (const std::uint64_t id : connections) {
    ConnectedClient* const client = host_.find(id);
    if (client == nullptr || (revisions == 0 && !progress)) continue;
    const std::size_t waiting = client->connection->output_bytes();
    if (waiting >= kWatchOutput) continue;
    std::ignore = client->connection->output();
    if (revisions > 0) tell_first_ = id + 1;  // who finds none left comes first the next time
    all = client->session.tell_changes(*ring, kWatchOutput - waiting, revisions, progress) && all;
    host_.after_progress(*client);
  }
  for (const auto& [connection, keys] : std::exchange(context_.invalidated, {})) {
    for_each({connection}, [&](Session& session) { session.invalidate(keys); });
  }
  if (!all || revisions == 0) tell_watchers_soon();
}

void WaitingClients::tell_watchers_soon() {
  if (std::exchange(tell_armed_, true)) return;
  tell_timer_.expires_after(kTellPause);
  tell_timer_.async_wait([this, here = std::weak_ptr(alive_)](const asio::error_code& error) {
    if (error || here.expired()) return;
    tell_armed_ = false;
    tell_watchers(false);
  });
}

}  // namespace kvcluster::server
