// A producer, consumers of its lists and its stream, and clients that share a pool of tokens.
//
// Jobs checks the elements of blocking pops. Non-blocking pops have a list of their own, which is
// part of the history, so the linearizability checker finds elements that are duplicated or
// reordered. Without redelivery, both kinds of pops use that list.
//
// A stream reader receives each entry once. A consumer group hands each entry to one consumer, and
// keeps it as pending. No consumer stays blocked while its node has data for it and nothing else to
// do.
#include <algorithm>

#include "testing/check/words.hpp"
#include "testing/sim/resp/workloads.hpp"

namespace kvcluster::sim {
namespace {

// A pop that can be undone is not linearizable, so its list has no place in the history.
std::vector<check::Action> list_actions(bool is_redelivered, const Bytes& key,
                                        const check::Words& command) {
  if (is_redelivered) return {};
  return {{.kind = check::ActionKind::kWriteCollection,
           .key = key,
           .argument = check::pack_words(command)}};
}

// Reports a client that stays blocked although its node has data for it at two consecutive samples.
class WaitCheck {
 public:
  // `length` is a read command. The node has data for the client if its reply exceeds `consumed`.
  WaitCheck(World& world, RespClient& client, std::vector<Bytes> length, std::int64_t consumed,
            Duration timeout)
      : world_(world),
        client_(client),
        length_(std::move(length)),
        consumed_(consumed),
        start_(world.scheduler.now()),
        timeout_(timeout),
        term_(client.host().term()) {}

  // Makes each sample run the command `read` and use the first element of its reply as `consumed`.
  void count_consumed_with(std::vector<Bytes> read) { consumed_read_ = std::move(read); }

  // Takes a sample. Returns false once there is a reply, or none can be expected before a timeout.
  bool continues(const Response& response) {
    const Host& host = client_.host();
    const Duration waited = world_.scheduler.now() - start_;
    if (!response.items().empty() && waited > 20 * world_.profile.latency_max)
      world_.coverage.hit(term_ == host.term() ? Path::kPopWoken : Path::kPopWokenInNewTerm);
    if (response.reply || !client_.is_open() || waited >= timeout_) return false;
    // While a request is pending, another consumer may be about to take the element.
    const bool is_overlooked = client_.is_idle() && host.replica().pending_requests() == 0 &&
                               host.state().applied() >= world_.invariants.committed() &&
                               has_data();
    if (is_overlooked && overlooked_at_ == host.state().applied())
      client_.report(Check::kWakeUps, length_[1] + " has data, but the client sleeps");
    overlooked_at_ = is_overlooked ? host.state().applied() : Index{};
    return true;
  }

 private:
  [[nodiscard]] bool has_data() const {
    const std::int64_t length = to_number(client_.peek(length_));
    if (consumed_read_.empty()) return length > consumed_;
    const Response consumed{client_.peek(consumed_read_)};
    return consumed.ok() && length > to_number(consumed.items().front());
  }

  World& world_;
  RespClient& client_;
  std::vector<Bytes> length_;
  std::int64_t consumed_;
  std::vector<Bytes> consumed_read_;
  Instant start_;
  Duration timeout_;
  Term term_;
  Index overlooked_at_;  // the applied index at the previous sample, or 0
};

}  // namespace

Task RespWorkloads::produce(RespClient& client) {
  for (bool is_configured = world_.profile.redelivery; !is_configured;) {
    co_await client.sleep_up_to(std::chrono::milliseconds(300));
    client.maybe_reconnect();
    const Response response = co_await client.call("CONFIG", "SET", "redeliver-pops", "no");
    is_configured = response.ok();
  }
  for (;;) {
    co_await client.sleep_up_to(std::chrono::milliseconds(600));
    client.maybe_reconnect();
    const bool is_redelivered = world_.profile.redelivery && client.random().chance(2, 3);
    const Bytes key = current_key(is_redelivered ? "jobs" : "tickets");
    std::vector<std::pair<Bytes, check::Operation*>> pushes(client.random().between(1, 3));
    for (auto& [value, push] : pushes) {
      value = make_value(client.random(), unique_value() + ":", 300);
      client.send("RPUSH", key, value);
      if (is_redelivered) jobs_.on_push_sent(key, value);
      push = &begin_operation(client, list_actions(is_redelivered, key, {"RPUSH", value}));
    }
    client.send("XGROUP", "CREATE", current_key("events"), "group", 0, "MKSTREAM");
    client.send("XADD", current_key("events"), "0-*", "field", "value");
    for (const auto& push : pushes) {
      const Response response = co_await client.receive();
      if (is_redelivered && response.ok()) jobs_.on_push_acknowledged(push.first);
      finish_operation(*push.second, response);
    }
    for (int i = 0; i < 2; ++i) co_await client.receive();
  }
}

void RespWorkloads::check_group_entries(const Host& host) const {
  for (const auto& [key, id] : group_entries_) {
    const kv::Reply entry =
        host.state().read(encode_words({"XPENDING", key, "group", id, id, "1"}));
    if (Response{entry}.items().empty())
      world_.invariants.report(Check::kRedelivery, host.id(),
                               fmt::format("{} of {} is not pending", id, key));
  }
}

Task RespWorkloads::consume(RespClient& client) {
  Random& random = client.random();
  for (;;) {
    co_await client.sleep_up_to(std::chrono::milliseconds(random.chance(1, 10) ? 3000 : 300));
    client.maybe_reconnect();
    const std::chrono::milliseconds timeout(random.chance(1, 4) ? 0 : random.between(100, 2000));
    const bool is_redelivered = world_.profile.redelivery && timeout > Duration{};
    const Bytes key = current_key(is_redelivered ? "jobs" : "tickets");
    jobs_.on_pop_sent(client);
    if (timeout > Duration{}) {
      client.send("BLPOP", key, std::chrono::duration<double>(timeout).count());
    } else {
      client.send("LPOP", key);
    }
    if (random.chance(1, timeout > Duration{} ? 20 : 3)) client.half_close();
    check::Operation& pop = begin_operation(client, list_actions(is_redelivered, key, {"LPOP"}));
    Response response;
    if (random.chance(1, 20)) {  // the client gives up while the pop may be in flight
      response = co_await client.listen(random_duration(random, 10 * world_.profile.latency_max));
      client.disconnect();
    }
    WaitCheck wait(world_, client, {"LLEN", key}, 0, timeout);
    while (wait.continues(response)) response = co_await client.listen(kSampleInterval / 5);
    if (!response.reply) response = co_await client.receive();
    if (!response.items().empty()) response.reply = kv::Reply(response.items().back());
    finish_operation(pop, response);
    if (response.ok() && timeout == Duration{}) jobs_.on_write_succeeded(client);
    if (is_redelivered && response.ok() && !response.is_nil())
      jobs_.on_received(client, to_text(*response.reply));
    if (random.chance(1, 10)) client.disconnect();
  }
}

// A token gets a new value whenever it is released, so that a duplicate can be traced to its pop.
// A client that finds the pool empty adds a token, because a failed release loses one.
Task RespWorkloads::hold_tokens(RespClient& client, RespClient& neighbor) {
  Random& random = client.random();
  while (world_.profile.redelivery) {
    co_await client.sleep_up_to(std::chrono::milliseconds(200));
    client.maybe_reconnect();
    jobs_.on_pop_sent(client);
    client.send("BLPOP", "tokens", 1);
    const Bytes released = unique_value() + ":";
    jobs_.on_push_sent("tokens", released);
    const bool is_pipelined = random.chance(1, 4);
    if (is_pipelined) client.send("RPUSH", "tokens", released);
    Response response = co_await client.listen(std::chrono::seconds(1));
    if (!response.reply) response = co_await client.receive();
    if (!response.items().empty()) jobs_.on_received(client, to_text(response.items().back()));
    if (!is_pipelined && !response.ok()) continue;
    if (!is_pipelined && random.chance(1, 6)) {
      // The pop of an idle client is final once its node has served another client for a second.
      neighbor.connect_to(client.host());
      for (int i = 0; i < 10 && response.ok(); ++i) {
        co_await neighbor.sleep(std::chrono::milliseconds(100));
        response = co_await neighbor.call(i % 2 == 0 ? "INCR" : "GET", "token-uses");
      }
      if (response.ok()) jobs_.on_pop_final(client);
      co_await client.sleep_up_to(std::chrono::seconds(2));
    }
    if (!is_pipelined) client.send("RPUSH", "tokens", released);
    response = co_await client.receive();
    if (!response.ok()) continue;
    jobs_.on_push_acknowledged(released);
    jobs_.on_write_succeeded(client);
  }
}

Task RespWorkloads::read_stream(RespClient& client) {
  const bool in_group = client.number() % 3 != 0;
  std::map<Bytes, std::int64_t> entries_read;  // by stream
  for (;;) {
    co_await client.sleep_up_to(std::chrono::milliseconds(300));
    client.maybe_reconnect();
    const Bytes key = current_key("events");
    const std::chrono::milliseconds timeout(client.random().between(100, 2000));
    std::vector<Bytes> command = {"XREAD"};
    if (in_group) command = {"XREADGROUP", "GROUP", "group", std::to_string(client.number())};
    command.insert(command.end(),
                   {"COUNT", "1", "BLOCK", std::to_string(timeout.count()), "STREAMS", key,
                    in_group ? ">" : fmt::format("0-{}", entries_read[key])});
    client.send(command);
    // Nothing is acknowledged, so the group has read as many entries as are pending.
    WaitCheck wait(world_, client, {"XLEN", key}, entries_read[key], timeout);
    if (in_group) wait.count_consumed_with({"XPENDING", key, "group"});
    Response response;
    while (wait.continues(response)) response = co_await client.listen(kSampleInterval / 5);
    if (!response.reply) response = co_await client.receive();
    if (response.items().empty()) continue;
    const kv::Reply* first = &*response.reply;  // [[key, [[id, fields]]]]
    for (const std::size_t i : {0U, 1U, 0U, 0U})
      first = &std::get<kv::Array>(first->value).items.at(i);
    const Bytes id = to_text(*first);
    const bool is_expected = in_group ? group_entries_.emplace(key, id).second
                                      : id == fmt::format("0-{}", ++entries_read[key]);
    if (!is_expected)
      client.report(Check::kStreams, fmt::format("unexpected entry {} of {}", id, key));
  }
}

}  // namespace kvcluster::sim
