#include "testing/sim/proxy/simulated_proxy.hpp"

#include <algorithm>
#include <numeric>
#include <utility>

#include "base/check.hpp"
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
      paths_(nodes),
      proxy_(make_options(), *this, now()) {
  soon([this] { tick(); });
}

// A client may keep its connection for longer.
SimulatedProxy::~SimulatedProxy() {
  is_destroyed_ = true;
  for (const auto& [id, connection] : connections_) connection->channel_.reset();
}

proxy::Proxy::Options SimulatedProxy::make_options() {
  std::iota(order_.begin(), order_.end(), std::uint8_t{1});
  for (std::size_t i = order_.size(); i > 1; --i)
    std::swap(order_[i - 1], order_[random_.below(i)]);
  proxy::Proxy::Options options{
      Bytes(kv::kProxyIdBytes, '\0'), {}, world_.profile.proxy_held_bytes};
  for (char& byte : options.id) byte = static_cast<char>(random_.next());
  for (const std::uint8_t id : order_) options.nodes.push_back({fmt::format("node{}", id), 6379});
  return options;
}

void SimulatedProxy::soon(std::function<void()> action) {
  world_.scheduler.call_at(now() + random_duration(random_, 2 * world_.profile.latency_min), 0,
                           std::move(action));
}

void SimulatedProxy::log(std::string_view line) {
  if (world_.trace.with_timeline()) world_.trace.record(now() - kOrigin, 0, "proxy", Bytes(line));
}

NodeIndex SimulatedProxy::index_of(std::uint8_t id) const {
  return static_cast<NodeIndex>(std::ranges::find(order_, id) - order_.begin());
}

bool SimulatedProxy::reaches(std::uint8_t id) const {
  return !is_down(index_of(id)) && !world_.network.is_isolated(id);
}

void SimulatedProxy::fail_link(std::uint8_t id, Duration time) {
  Path& path = paths_[index_of(id)];
  if (!is_down(index_of(id)) && path.delayed == 0) path.down_until = now() + time;
}

// --- a planned stop ---

void SimulatedProxy::shut_down() {
  log("stopping");
  proxy_.stop(now());
  prober_.announce_stop();
}

void SimulatedProxy::stop() {
  is_stopped_ = true;
  for (NodeIndex node = 0; node < order_.size(); ++node) prober_.close_unused_links(node);
}

void SimulatedProxy::wake_soon() {
  if (is_stopped_ || std::exchange(is_wake_due_, true)) return;
  world_.scheduler.call_at(now() + proxy::kWakeDelay, 0, [this] {
    is_wake_due_ = false;
    proxy_.on_wake(now());
    if (!accepts_clients() && connections_.empty()) stop();
  });
}

void SimulatedProxy::end_input(ClientId client) { connections_.at(client)->channel_->end_output(); }

// --- probes ---

void SimulatedProxy::tick() {
  if (is_stopped_) return;
  proxy_.tick(prober_.tick(now()), now());
  world_.scheduler.call_at(now() + kProbeInterval, 0, [this] { tick(); });
}

// No simulated node runs version 0.8.0, so only a failing one ends a link without an answer.
void SimulatedProxy::on_result(const proxy::Route& route, const proxy::CheckResult& result) {
  if (result.outcome == Outcome::kRejected) prober_.probe_again(route.node);
  if (!is_stopped_) proxy_.on_result(route.node, result, now());
}

std::shared_ptr<proxy::ProbedLink> SimulatedProxy::dial(const proxy::Route& route) {
  auto link = std::make_shared<SharedLink>(*this, route.node);
  if (!is_stopped_) soon([link] { link->connect(); });
  return link;
}

// The kernel of a paused node accepts connections.
Outcome SimulatedProxy::try_port(NodeIndex node) const {
  Host& host = host_of(node);
  if (is_down(node) || !host.machine_up() || world_.network.is_isolated(host.id()))
    return Outcome::kUnreachable;
  return host.running() && host.frontend().is_accepting() ? Outcome::kPassed : Outcome::kRefused;
}

// --- connections to the nodes ---

// An action at the moment of the recovery stays behind the delayed ones.
void SimulatedProxy::over_link(NodeIndex node, std::function<void()> action) {
  Path& path = paths_[node];
  if (path.delayed == 0 && !is_down(node)) return action();
  ++path.delayed;
  world_.scheduler.call_at(path.down_until, 0, [&path, delayed = std::move(action)] {
    --path.delayed;
    delayed();
  });
}

void SimulatedProxy::connect(ClientId client, NodeIndex node) {
  const std::shared_ptr<Connection> connection = connections_.at(client);
  connection->link_ =
      std::static_pointer_cast<SharedLink>(prober_.link_for({node}, proxy_.epoch(), now()));
  connection->channel_ = std::make_unique<Channel>(*this, *connection->link_, client);
  if (proxy_.is_stopping()) prober_.announce_stop();
  connection->link_->await_connection(
      [this, weak = std::weak_ptr(connection), attempt = ++connection->attempts_](Outcome outcome) {
        const std::shared_ptr<Connection> waiting = weak.lock();
        if (waiting && waiting->attempts_ == attempt) on_connected(*waiting, outcome);
      });
}

void SimulatedProxy::on_connected(Connection& connection, Outcome outcome) {
  connection.is_attached_ = outcome == Outcome::kPassed;
  if (connection.is_attached_) connection.attached_at_ = now();
  proxy_.on_connected(connection.id_, {outcome, "refused", now()}, now());
  read_client(connection);
}

void SimulatedProxy::disconnect(ClientId client) {
  Connection& connection = *connections_.at(client);
  ++connection.attempts_;
  connection.is_attached_ = false;
  connection.channel_.reset();
  connection.link_.reset();
}

bool SimulatedProxy::maybe_fail_link(NodeIndex node) {
  Path& path = paths_[node];
  if (is_down(node) || path.delayed > 0 ||
      !random_.chance(world_.profile.proxy_link_fault_permille, 1000))
    return false;
  path.down_until = now() + random_duration(random_, std::chrono::seconds(6));
  return true;
}

void SimulatedProxy::send_to_node(ClientId client, BytesView bytes) {
  Connection& connection = *connections_.at(client);
  connection.sent_at_ = now();
  connection.is_stream_ = connection.is_stream_ || bytes.contains(wire::kStreamCommand);
  connection.channel_->send(bytes);
}

// --- the socket of a link ---

// A request to an unreachable host is never answered.
void SimulatedProxy::SharedLink::connect() {
  const Outcome outcome = proxy_.try_port(index_);
  if (is_closed() || outcome == Outcome::kUnreachable) return;
  finish_connecting(outcome);
  if (outcome == Outcome::kRefused) return on_closed(outcome, "refused", proxy_.now());
  node_ = std::make_shared<ClientStream>(proxy_.world_, proxy_.host_of(index_), proxy_.link_,
                                         Random(proxy_.random_.next()), [weak = weak_from_this()] {
                                           if (const auto self = weak.lock()) self->on_readable();
                                         });
  on_connected(proxy_.now());
  on_output();
}

void SimulatedProxy::SharedLink::await_connection(OnConnected done) {
  waiting_.push_back(std::move(done));
  if (has_connected()) finish_connecting(Outcome::kPassed);
}

void SimulatedProxy::SharedLink::finish_connecting(Outcome outcome) {
  for (OnConnected& done : std::exchange(waiting_, {}))
    proxy_.soon(std::bind_front(std::move(done), outcome));
}

void SimulatedProxy::SharedLink::reset_socket() {
  finish_connecting(Outcome::kUnreachable);
  if (!node_) return;
  proxy_.over_link(index_, [node = node_] {
    if (!node->has_ended()) node->hang_up();
  });
}

void SimulatedProxy::SharedLink::on_output() {
  if (proxy_.is_destroyed_ || !node_ || is_closed() || std::exchange(is_flush_due_, true)) return;
  proxy_.soon([self = shared_from_this()] { self->flush(); });
}

void SimulatedProxy::SharedLink::flush() {
  is_flush_due_ = false;
  if (is_closed()) return;
  std::size_t sent = 0;
  for (Bytes batch; !(batch = take_batch()).empty(); sent += batch.size()) {
    proxy_.over_link(index_, [node = node_, batch] {
      if (!node->has_ended()) node->write(batch);
    });
  }
  on_sent(sent);
  const bool is_reset =
      sent > kHeaderBytes && proxy_.maybe_fail_link(index_) && proxy_.random_.chance(1, 2);
  if (is_reset) node_->hang_up();  // as by a firewall, whose reset reaches the proxy only later
  if (node_->has_ended()) on_readable();
}

void SimulatedProxy::SharedLink::on_readable() {
  proxy_.over_link(index_, [this, self = shared_from_this()] {
    if (is_closed()) return;
    Bytes& received = node_->received();
    const bool is_cut = received.starts_with(static_cast<char>(wire::LinkMessage::kData)) &&
                        proxy_.maybe_fail_link(index_);
    const Bytes bytes =
        received.substr(0, is_cut ? proxy_.random_.below(received.size()) : Bytes::npos);
    received.erase(0, bytes.size());
    if (!bytes.empty()) on_input(bytes, proxy_.now());
    KV_CHECK(!is_closed(), "a node has sent a malformed message on a link");
    if (is_cut) return proxy_.soon([self] { self->on_readable(); });
    if (node_->has_ended()) on_closed(Outcome::kRejected, "connection closed", proxy_.now());
  });
}

void SimulatedProxy::Channel::on_data(BytesView bytes) {
  acknowledge();
  proxy_.proxy_.on_node_input(client_, bytes, proxy_.now());
}

void SimulatedProxy::Channel::on_end() {
  shared_.is_closed() ? proxy_.proxy_.on_link_lost(client_, proxy_.now())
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
