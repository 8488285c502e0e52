// A producer, and consumers that block on its list or its stream.
//
// The pushes and pops are part of the history, so the linearizability checker finds elements that
// are lost, duplicated or reordered. A stream reader receives each entry once. No consumer stays
// blocked while its node has data for it and nothing else to do.
#include "testing/check/words.hpp"
#include "testing/sim/resp/workloads.hpp"

namespace kvcluster::sim {
namespace {

check::Action list_action(const Bytes& key, const check::Words& command) {
  return {.kind = check::ActionKind::kWriteCollection,
          .key = key,
          .argument = check::pack_words(command)};
}

}  // namespace

Task RespWorkloads::produce(RespClient& client) {
  for (;;) {
    co_await client.sleep_up_to(std::chrono::milliseconds(600));
    client.maybe_reconnect();
    const Bytes key = current_key("jobs");
    std::vector<check::Operation*> pushes(client.random().between(1, 3));
    for (check::Operation*& push : pushes) {
      const Bytes job = unique_value();
      client.send("RPUSH", key, job);
      push = &begin_operation(client, {list_action(key, {"RPUSH", job})});
    }
    client.send("XADD", current_key("events"), "0-*", "field", "value");
    for (check::Operation* const push : pushes) {
      const Response response = co_await client.receive();
      finish_operation(*push, response);
    }
    co_await client.receive();
  }
}

Task RespWorkloads::consume(RespClient& client) {
  Random& random = client.random();
  std::map<Bytes, std::int64_t> entries_read;  // by stream
  for (;;) {
    co_await client.sleep_up_to(std::chrono::milliseconds(300));
    client.maybe_reconnect();
    const bool reads_stream = random.chance(1, 5);
    const Bytes key = current_key(reads_stream ? "events" : "jobs");
    const std::int64_t position = entries_read[key];
    const std::chrono::milliseconds timeout(random.between(100, 2000));
    const Instant deadline = now() + timeout;
    const Term term = client.host().term();
    check::Operation* pop = nullptr;
    if (reads_stream) {
      client.send("XREAD", "COUNT", 1, "BLOCK", timeout.count(), "STREAMS", key,
                  fmt::format("0-{}", position));
    } else {
      client.send("BLPOP", key, std::chrono::duration<double>(timeout).count());
      pop = &begin_operation(client, {list_action(key, {"LPOP"})});
    }

    Response response;
    int samples = 0;
    std::optional<Index> overlooked_at;  // the applied index at the previous sample
    for (; !response.reply && client.is_open() && now() < deadline; ++samples) {
      // While a request is pending, another consumer may be about to take the element.
      const Host& host = client.host();
      const bool is_overlooked =
          client.is_idle() && host.replica().pending_requests() == 0 &&
          host.state().applied() >= world_.invariants.committed() &&
          to_number(client.peek({reads_stream ? "XLEN" : "LLEN", key})) > position;
      if (is_overlooked && overlooked_at == host.state().applied())
        client.report(Check::kWakeUps, fmt::format("{} has data, but the client sleeps", key));
      overlooked_at = is_overlooked ? std::optional(host.state().applied()) : std::nullopt;
      response = co_await client.listen(kSampleInterval / 5);
      if (random.chance(1, 500)) client.disconnect();
    }
    if (!response.reply) response = co_await client.receive();

    const bool has_data = !response.items().empty();
    if (has_data && samples > 1)
      world_.coverage.hit(term == client.host().term() ? Path::kPopWoken
                                                       : Path::kPopWokenInNewTerm);
    if (pop != nullptr) {
      if (has_data) response.reply = kv::Reply(response.items().back());
      finish_operation(*pop, response);
    } else if (has_data) {
      const kv::Reply* first = &*response.reply;  // [[key, [[id, fields]]]]
      for (const std::size_t i : {0U, 1U, 0U, 0U})
        first = &std::get<kv::Array>(first->value).items.at(i);
      if (to_text(*first) != fmt::format("0-{}", ++entries_read[key]))
        client.report(Check::kStreams, fmt::format("{} follows 0-{}", to_text(*first), position));
    }
  }
}

}  // namespace kvcluster::sim
