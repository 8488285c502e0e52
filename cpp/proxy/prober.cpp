#include "proxy/prober.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/mutant.hpp"

namespace kvcluster::proxy {
namespace {

// A node closes a link without probes and channels after two seconds.
constexpr Duration kUnusedLinkTime = std::chrono::seconds(1);
// A node of version 0.8.0 counts each attempt as a client.
constexpr Duration kRejectedProbeInterval = std::chrono::seconds(1);

bool is_open(const std::shared_ptr<ProbedLink>& link) { return link && !link->is_closed(); }

void discard(std::shared_ptr<ProbedLink>& link) {
  if (const auto closing = std::exchange(link, nullptr)) closing->close();
}

// A node is as sick as its worst link.
void add_link(Measurement& node, const Measurement& link) {
  node.sample.delay = std::max(node.sample.delay, link.sample.delay);
  node.sample.is_loaded |= link.sample.is_loaded;
  node.sample.is_working &= link.sample.is_working;
  node.silence = std::max(node.silence, link.silence);
}

}  // namespace

Measurements Prober::tick(Instant now) {
  // After a pause of the proxy, the answers may only be unread.
  const bool has_paused = now - std::exchange(ticked_at_, now) > kStallDelay / 2;
  for (NodeIndex node = 0; node < rejects_probes_.size(); ++node) paths_[Route{node}].used_at = now;
  Measurements nodes;
  for (auto& [route, path] : paths_) {  // A result may add paths.
    if (is_open(path.link) && !has_paused) handle_silence(route, path, now);
    if (!is_open(path.link)) {
      if (route.is_main() && now >= path.dial_at) open(route, path, now);
      continue;
    }
    const bool is_used = path.link->size() > 0;
    if (is_used) path.used_at = now;
    if (route.epoch) continue;
    const Measurement measured = path.link->next_round(now);
    if (route.is_main() && !rejects_probes_[route.node]) nodes.emplace(route.node, measured);
    if (is_used && nodes.contains(route.node)) add_link(nodes[route.node], measured);
  }
  for (auto next = paths_.begin(); next != paths_.end();) {
    const auto each = next++;
    if (now - each->second.used_at < kUnusedLinkTime) continue;
    discard(each->second.link);
    discard(each->second.spare);
    paths_.erase(each);
  }
  return nodes;
}

std::shared_ptr<ProbedLink> Prober::link_for(Route route, std::uint64_t epoch, Instant now) {
  if (rejects_probes_[route.node]) route.epoch = epoch;
  Path& path = paths_[route];
  path.used_at = now;
  if (!is_open(path.link)) open(route, path, now);
  return path.link;
}

std::shared_ptr<ProbedLink> Prober::dial(const Route& route, Instant now) {
  auto link = ports_.dial(route);
  if (!link) return nullptr;
  const auto on_result = [this, route, &dialed = *link](Instant time) {
    const auto found = paths_.find(route);
    if (found != paths_.end() && found->second.link.get() == &dialed)
      this->on_result(route, found->second, time);
  };
  link->start(/*is_probed=*/!route.epoch, on_result, now);
  return link;
}

void Prober::open(const Route& route, Path& path, Instant now) {
  path.link = std::exchange(path.spare, nullptr);
  if (!is_open(path.link)) path.link = dial(route, now);
  path.dial_at = now + (rejects_probes_[route.node] ? kRejectedProbeInterval : kProbeInterval / 2);
}

void Prober::on_result(const Route& route, Path& path, Instant now) {
  const std::optional<CheckResult> result = path.link->result();
  // A new link shows at once whether the node has died.
  if (!result && route.is_main() && now >= path.dial_at) open(route, path, now);
  if (route.epoch) return probe_again(route.node);  // Its only event is its end.
  if (!result) return;
  // The kernel of a dying node may accept one more connection, and then resets it.
  const bool had_answered = std::exchange(path.has_answered, result->has_answer());
  had_answered && result->outcome == Outcome::kRejected ? open(route, path, now)
                                                        : report(route, *result);
}

void Prober::report(const Route& route, const CheckResult& result) {
  if (route.is_main()) rejects_probes_[route.node] = result.outcome == Outcome::kRejected;
  ports_.on_result(route, result);
}

void Prober::handle_silence(const Route& route, Path& path, Instant now) {
  const std::shared_ptr<ProbedLink> link = path.link;
  // The kernel repeats a lost connection request less and less often.
  if (route.epoch && !link->has_connected() && now - link->dialed_at() >= kConnectTimeout)
    return discard(path.link);
  if (link->silence(now) <= kStallDelay) return discard(path.spare);
  // If the node has only paused, both links answer at about the same time.
  if (path.spare && path.spare->result() &&
      path.spare->result()->outcome != Outcome::kUnreachable) {
    if (now - path.spare->result_at() < kProbeInterval / 2) return;
    path.link = std::exchange(path.spare, nullptr);
    link->close();
    return on_result(route, path, now);
  }
  // A node of version 0.8.0 announces no long work, during which only its kernel answers.
  if (link->has_connected() && rejects_probes_[route.node]) return;
  report(route, {link->has_connected() ? Outcome::kUnanswered : Outcome::kUnreachable, "timed out",
                 link->dialed_at()});
  if (mutated(Mutant::kSilentLinkKept)) return;
  if (path.spare && now - path.spare->dialed_at() >= kConnectTimeout) discard(path.spare);
  if (!path.spare) path.spare = dial(route, now);
  // The kernel would still deliver the input of the clients that have left, perhaps much later.
  if (link->has_had_channel() && link->size() == 0) {
    link->close();
    open(route, path, now);
  }
}

void Prober::close_unused_links(NodeIndex node) {
  for (auto& [route, path] : paths_) {
    if (route.node != node || (path.link && path.link->size() > 0)) continue;
    discard(path.link);
    discard(path.spare);
    path.dial_at = {};
  }
}

void Prober::announce_stop() {
  for (const auto& [route, path] : paths_) {
    if (is_open(path.link)) path.link->announce_stop();
  }
}

}  // namespace kvcluster::proxy
