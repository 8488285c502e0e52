#include "testing/sim/proxy/simulated_proxy.hpp"

#include <numeric>
#include <utility>

#include "base/check.hpp"
#include "frontend/proxied/proxied_stream.hpp"
#include "frontend/reports/status_json.hpp"
#include "kv/codec/request_format.hpp"

namespace kvcluster::sim {

using proxy::ClientId;
using proxy::NodeIndex;
using proxy::Outcome;

SimulatedProxy::SimulatedProxy(World& world, const Hosts& hosts, std::uint8_t nodes, Link link,
                               Random random)
    : world_(world),
      hosts_(hosts),
      link_(link),
      random_(random),
      order_(nodes),
      routes_(nodes),
      proxy_(make_options(), *this, now()) {
  soon([this] { tick(); });
}

// A client may keep its connection for longer.
SimulatedProxy::~SimulatedProxy() {
  for (const auto& link : links_) link->is_closed = true;
  for (const auto& [id, connection] : connections_) connection->channel_.reset();
}

proxy::Proxy::Options SimulatedProxy::make_options() {
  std::iota(order_.begin(), order_.end(), std::uint8_t{1});
  for (std::size_t i = order_.size(); i > 1; --i)
    std::swap(order_[i - 1], order_[random_.below(i)]);
  proxy::Proxy::Options options{
      Bytes(kv::kProxyIdBytes, '\0'), {}, world_.profile.proxy_held_bytes};
  for (char& byte : options.id) byte = static_cast<char>(random_.next());
  for (const std::uint8_t id : order_)
    options.nodes.push_back({{fmt::format("node{}", id), 6379}, 6479});
  return options;
}

void SimulatedProxy::soon(std::function<void()> action) {
  world_.scheduler.call_at(now() + random_duration(random_, 2 * world_.profile.latency_min), 0,
                           std::move(action));
}

void SimulatedProxy::log(std::string_view line) {
  if (world_.trace.with_timeline()) world_.trace.record(now() - kOrigin, 0, "proxy", Bytes(line));
}

// --- a planned stop ---

void SimulatedProxy::shut_down() {
  log("stopping");
  proxy_.stop(now());
  for (const auto& link : links_) link->announce_stop();
}

void SimulatedProxy::wake_soon() {
  if (is_stopped_ || std::exchange(is_wake_due_, true)) return;
  world_.scheduler.call_at(now() + proxy::kWakeDelay, 0, [this] {
    is_wake_due_ = false;
    proxy_.on_wake(now());
    if (accepts_clients() || !connections_.empty()) return;
    stop();
    close_unused_links();
  });
}

void SimulatedProxy::end_input(ClientId client) { connections_.at(client)->channel_->end_output(); }

// --- checks of the nodes ---

void SimulatedProxy::tick() {
  if (is_stopped_) return;
  for (NodeIndex node = 0; node < routes_.size(); ++node) start_check(node);
  proxy_.tick(now());
  close_unused_links();
  world_.scheduler.call_at(now() + proxy::kCheckInterval, 0, [this] { tick(); });
}

// The kernel of a paused node accepts connections.
Outcome SimulatedProxy::try_port(NodeIndex node) const {
  Host& host = host_of(node);
  if (is_down(node) || !host.machine_up() || world_.network.is_isolated(host.id()))
    return Outcome::kUnreachable;
  return host.running() && host.frontend().is_accepting() ? Outcome::kPassed : Outcome::kRefused;
}

void SimulatedProxy::check(NodeIndex node) {
  routes_[node].must_check_again = routes_[node].is_checking;
  start_check(node);
}

void SimulatedProxy::start_check(NodeIndex node) {
  if (std::exchange(routes_[node].is_checking, true)) return;
  soon([this, node, started_at = now()] { finish_check(node, started_at); });
}

void SimulatedProxy::finish_check(NodeIndex node, Instant started_at) {
  Host& host = host_of(node);
  const Outcome port = try_port(node);
  proxy::CheckResult readiness{host.running() ? Outcome::kUnanswered : port, "no answer",
                               started_at};
  if (port == Outcome::kUnreachable) readiness.outcome = port;
  if (readiness.outcome == Outcome::kUnanswered && !host.paused()) {
    const frontend::NodeView& view = host.frontend().clients().parts().view;
    const auto reason = frontend::not_ready_reason(view);
    readiness = {reason ? Outcome::kNotReady : Outcome::kPassed, reason.value_or(""), started_at,
                 frontend::stream_offer(view)};
  } else if (readiness.outcome != Outcome::kRefused && now() - started_at < proxy::kCheckTimeout) {
    return world_.scheduler.call_at(now() + proxy::kCheckTimeout / 4, 0,
                                    [this, node, started_at] { finish_check(node, started_at); });
  }
  routes_[node].is_checking = false;
  proxy_.on_client_port(node, {port, "no answer", started_at}, now());
  proxy_.on_readiness(node, std::move(readiness), now());
  if (std::exchange(routes_[node].must_check_again, false)) start_check(node);
}

// --- connections to the nodes ---

// An action at the moment of the recovery stays behind the delayed ones.
void SimulatedProxy::over_link(NodeIndex node, std::function<void()> action) {
  Route& link = routes_[node];
  if (link.delayed == 0 && !is_down(node)) return action();
  ++link.delayed;
  world_.scheduler.call_at(link.down_until, 0, [&link, delayed = std::move(action)] {
    --link.delayed;
    delayed();
  });
}

// A stream joins an existing link even if that has failed, which the proxy cannot know.
void SimulatedProxy::connect(ClientId client, NodeIndex node) {
  const std::shared_ptr<Connection> connection = connections_.at(client);
  soon([this, connection, node, attempt = ++connection->attempts_] {
    const bool has_link =
        !links_.empty() && !links_.back()->is_closed && links_.back()->epoch == proxy_.epoch();
    const Outcome outcome = has_link ? Outcome::kPassed : try_port(node);
    if (connection->attempts_ != attempt || outcome == Outcome::kUnreachable) return;
    if (outcome == Outcome::kPassed && !has_link) {
      const auto link = links_.emplace_back(std::make_shared<SharedLink>(*this, node));
      link->node = std::make_shared<ClientStream>(
          world_, host_of(node), link_, Random(random_.next()), [this, weak = std::weak_ptr(link)] {
            if (const auto owner = weak.lock()) on_readable(*owner);
          });
    }
    if (outcome == Outcome::kPassed) {
      connection->attached_at_ = now();
      connection->link_ = links_.back();
      connection->channel_ = std::make_unique<Channel>(*this, *links_.back(), connection->id_);
      if (proxy_.is_stopping()) links_.back()->announce_stop();
    }
    proxy_.on_connected(connection->id_, {outcome, "refused", now()}, now());
    read_client(*connection);
  });
}

void SimulatedProxy::disconnect(ClientId client) {
  Connection& connection = *connections_.at(client);
  ++connection.attempts_;
  connection.channel_.reset();
  connection.link_.reset();
}

void SimulatedProxy::close_unused_links() {
  std::erase_if(links_, [this](const std::shared_ptr<SharedLink>& link) {
    if (link->size() > 0) return false;
    link->is_closed = true;
    over_link(link->node_index, [node = link->node] {
      if (!node->has_ended()) node->hang_up();
    });
    return true;
  });
}

bool SimulatedProxy::maybe_fail_link(NodeIndex node) {
  Route& link = routes_[node];
  if (is_down(node) || link.delayed > 0 ||
      !random_.chance(world_.profile.proxy_link_fault_permille, 1000))
    return false;
  link.down_until = now() + random_duration(random_, std::chrono::seconds(6));
  return true;
}

void SimulatedProxy::send_to_node(ClientId client, BytesView bytes) {
  Connection& connection = *connections_.at(client);
  connection.sent_at_ = now();
  connection.is_stream_ = connection.is_stream_ || bytes.contains(wire::kStreamCommand);
  connection.channel_->send(bytes);
}

void SimulatedProxy::SharedLink::on_output() {
  if (is_closed || std::exchange(is_flush_due, true)) return;
  proxy_.soon([self = shared_from_this()] { self->proxy_.flush(*self); });
}

void SimulatedProxy::flush(SharedLink& link) {
  link.is_flush_due = false;
  if (link.is_closed) return;
  for (Bytes batch; !(batch = link.take_batch()).empty();) {
    over_link(link.node_index, [node = link.node, batch] {
      if (!node->has_ended()) node->write(batch);
    });
  }
  const bool is_reset = maybe_fail_link(link.node_index) && random_.chance(1, 2);
  if (is_reset) link.node->hang_up();  // as by a firewall, whose reset reaches the proxy only later
  if (link.node->has_ended()) on_readable(link);
}

void SimulatedProxy::on_readable(SharedLink& link) {
  over_link(link.node_index, [this, self = link.shared_from_this()] {
    if (self->is_closed) return;
    Bytes& received = self->node->received();
    const bool is_cut = !received.empty() && maybe_fail_link(self->node_index);
    const Bytes bytes = received.substr(0, is_cut ? random_.below(received.size()) : Bytes::npos);
    received.erase(0, bytes.size());
    KV_CHECK(self->receive(bytes).has_value(), "a node has sent a malformed message on a link");
    if (is_cut) return soon([this, self] { on_readable(*self); });
    if (!self->node->has_ended()) return;
    self->is_closed = true;
    self->reset_channels();
  });
}

void SimulatedProxy::Channel::on_data(BytesView bytes) {
  acknowledge();
  proxy_.proxy_.on_node_input(client_, bytes, proxy_.now());
}

void SimulatedProxy::Channel::on_end() {
  shared_.is_closed ? proxy_.proxy_.on_link_lost(client_, proxy_.now())
                    : proxy_.proxy_.on_node_end(client_, proxy_.now(), is_final());
}

// --- clients ---

std::shared_ptr<SimulatedProxy::Connection> SimulatedProxy::open(std::function<void()> on_change) {
  const auto connection = std::make_shared<Connection>(*this, ++last_id_, std::move(on_change));
  connections_.emplace(last_id_, connection);
  proxy_.on_accepted(last_id_, now(), now());
  return connection;
}

void SimulatedProxy::read_client(Connection& connection) {
  if (!proxy_.wants_input(connection.id_)) return;
  if (!connection.unread_.empty()) {
    proxy_.on_client_input(connection.id_, std::exchange(connection.unread_, {}),
                           /*is_encrypted=*/false, now());
  }
  if (!connection.has_hung_up_ || std::exchange(connection.is_hang_up_read_, true)) return;
  connection.channel_->end_output();
  proxy_.on_client_end(connection.id_, /*is_reset=*/random_.chance(1, 2), now());
}

void SimulatedProxy::send_to_client(ClientId client, BytesView bytes) {
  Connection& connection = *connections_.at(client);
  if (!connection.has_hung_up_) connection.received_ += bytes;
  connection.replier_attached_at_ = connection.attached_at_;
  connection.notify();
}

void SimulatedProxy::close(ClientId client) {
  const std::shared_ptr<Connection> connection = std::move(connections_.extract(client).mapped());
  connection->is_closed_ = true;
  const std::uint64_t ended = proxy_.counters().ended;
  connection->has_ended_without_doubt_ = std::exchange(ended_, ended) != ended;
  connection->notify();
}

bool SimulatedProxy::has_hung_up(ClientId client) { return connections_.at(client)->has_hung_up_; }

bool SimulatedProxy::Connection::write(BytesView bytes) {
  unread_ += bytes;
  proxy_.soon([self = shared_from_this()] { self->proxy_.read_client(*self); });
  return true;
}

void SimulatedProxy::Connection::hang_up() {
  has_hung_up_ = true;
  write({});
}

void SimulatedProxy::Connection::notify() {
  proxy_.soon([self = shared_from_this()] {
    if (!self->has_hung_up_) self->on_change_();
  });
}

}  // namespace kvcluster::sim
