// Generates client requests and records their replies in the history.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/check.hpp"
#include "kv/acl/users.hpp"
#include "kv/codec/request.hpp"
#include "kv/collection/sequence.hpp"
#include "kv/commands/acl/user_commands.hpp"
#include "testing/sim/workload/clients.hpp"
#include "testing/sim/workload/requests.hpp"
#include "testing/sim/workload/typed_calls.hpp"

namespace kvcluster::sim {
namespace {

using check::Action;
using check::ActionKind;
using Mode = replica::RequestBatch::Mode;

constexpr std::uint64_t kTagsPerKey = 24;
// One in this many writes with a TTL is replaced by an ACL change.
constexpr std::size_t kAclChangePeriod = 8;

Bytes text_or_empty(const kv::Reply& reply) {
  const auto* bulk = std::get_if<kv::BulkString>(&reply.value);
  return bulk == nullptr ? Bytes() : bulk->bytes;
}

bool is_allowed_in_script(BytesView command) {
  return !command.starts_with("EVAL") && command != "SCRIPT" && command != "FCALL" &&
         command != "FUNCTION";
}

bool is_multi_page_read(const Action& action) {
  return action.kind == ActionKind::kReadCollection && action.result &&
         action.result->size() > kv::Sequence::kPageBytes;
}

}  // namespace

void Clients::encode(ClientCall& request, std::vector<Bytes> words, kv::Database database) {
  Client& client = clients_[request.client];
  // Sometimes wrap the write in a script.
  if (request.mode == Mode::kWrite && is_allowed_in_script(words.front()) &&
      client.random.chance(1, 8)) {
    words.insert(words.begin(), {"EVAL", "return redis.pcall(unpack(ARGV))", "0"});
    coverage_.hit(Path::kScriptRun);
  }
  if (request.once) {
    words.insert(words.begin(), {"KV.ONCE", client.session, std::to_string(++client.sequence)});
  }
  request.encoded = encode_words(words, database);
}

void Clients::encode_transaction(ClientCall& request, std::span<const kv::Watched> watched,
                                 std::span<const Bytes> commands) {
  Client& client = clients_[request.client];
  const auto encoded =
      request.once ? kv::encode_transaction_once(client.session, std::to_string(++client.sequence),
                                                 watched, commands, {}, request.encoded)
                   : kv::encode_transaction(watched, commands, {}, request.encoded);
  KV_CHECK(encoded, "simulated client sent an invalid transaction");
}

Clients::ClientCall Clients::new_write(std::uint32_t client) const {
  ClientCall request;
  request.client = client;
  request.record.process = client;
  request.record.invoked = (scheduler_.now() - kOrigin).count();
  request.mode = Mode::kWrite;
  return request;
}

Clients::ClientCall Clients::make_request(std::uint32_t client_id) {
  Client& client = clients_[client_id];
  Random& random = client.random;
  ClientCall request = new_write(client_id);
  request.once = !client.once_pending && random.chance(1, 2);
  const Bytes suffix =
      fmt::format("{}.{}", key_epoch(request.record.invoked), random.below(profile_.keys));
  const Bytes value =
      make_value(random, fmt::format("v{}", requests_.size()), profile_.value_bytes);
  const Bytes key = "r" + suffix;
  const auto add_action = [&](ActionKind kind, const Bytes& target_key,
                              std::optional<Bytes> argument = {}) {
    Action action;
    action.kind = kind;
    action.key = target_key;
    action.argument = std::move(argument);
    request.record.actions.push_back(std::move(action));
  };
  if (random.below(100) < profile_.stream_percent) {
    make_stream_call(request, client, suffix);
    return request;
  }
  if (profile_.typed_percent > 0 && random.below(100) < profile_.typed_percent) {
    make_typed_call(request, client, suffix);
    return request;
  }
  if (random.chance(profile_.evaluated_percent, 100)) {
    make_evaluated_request(request, client, suffix);
    return request;
  }
  const std::uint64_t choice = random.below(100);
  if (choice < 30) {
    request.mode = Mode::kRead;
    request.once = false;
    add_action(ActionKind::kGet, key);
    encode(request, {random.chance(1, 2) ? "GET" : "KV.GET", key});
  } else if (choice < 50) {
    add_action(ActionKind::kPut, key, value);
    encode(request, {"SET", key, value});
  } else if (choice < 57) {
    add_action(ActionKind::kDelete, key);
    encode(request, {"DEL", key});
  } else if (choice < 67) {
    add_action(ActionKind::kCompareRevision, key, value);
    const auto known = client.revisions.find(key);
    const std::uint64_t revision = known == client.revisions.end() ? 0 : known->second;
    request.record.actions.back().expected_revision = revision;
    encode(request, {"KV.CAS", key, std::to_string(revision), value});
  } else if (choice < 80) {
    add_action(ActionKind::kAdd, "n" + suffix, "1");
    encode(request, {"INCR", "n" + suffix});
  } else if (choice < 88 && !client.once_pending) {
    request.once = true;
    const std::uint64_t tag = client.appended++;
    const Bytes target_key = fmt::format("a{}.{}", client_id, tag / kTagsPerKey);
    request.tag = fmt::format("{},", tag);
    tags_[target_key].push_back({request.tag, false});
    add_action(ActionKind::kAppend, target_key, request.tag);
    encode(request, {"APPEND", target_key, request.tag});
  } else if (choice < 94) {
    make_transaction(request, client, suffix);
  } else if (choice < 97) {
    request.recorded = false;
    const std::string ttl_ms = std::to_string(random.between(1, 4000));
    if (requests_.size() % kAclChangePeriod == 0) {
      request.once = false;
      const std::vector<Bytes> rules = {"reset", "on", "~" + suffix, "%R~x" + ttl_ms, "+@read"};
      kv::encode_acl_setuser("u" + suffix, rules, request.encoded);
    } else {
      encode(request, {"SET", "x" + suffix, value, "PX", ttl_ms});
    }
  } else {
    request.mode = Mode::kLocalRead;
    request.once = false;
    request.recorded = false;
    request.min_index = client.max_seen_index;
    add_action(ActionKind::kGet, key);
    const auto known = client.revisions.find(key);
    if (known != client.revisions.end()) request.known_revision = known->second;
    encode(request, {"KV.GET", key});
  }
  return request;
}

void Clients::make_stream_call(ClientCall& request, Client& client, const Bytes& suffix) {
  using Kind = StreamCall::Kind;
  const std::uint64_t choice = client.random.below(100);
  const Kind kind = choice < 55   ? Kind::kAdd
                    : choice < 83 ? Kind::kRange
                    : choice < 93 ? Kind::kLength
                                  : Kind::kTrim;
  request.stream = streams_.make_call(kind, "s" + suffix, fmt::format("m{}", requests_.size()));
  request.recorded = false;
  if (!request.stream->is_write()) {
    request.mode = Mode::kRead;
    request.once = false;
  }
  encode(request, request.stream->words());
}

void Clients::make_typed_call(ClientCall& request, Client& client, const Bytes& suffix) {
  TypedCall call = random_typed_call(client.random, suffix, fmt::format("e{}", requests_.size()));
  request.recorded = call.action.has_value();
  request.loads_library = call.words.front() == "FUNCTION";
  request.may_lack_library = call.words.front().starts_with("FCALL") && !has_library_;
  if (call.action) request.record.actions.push_back(*call.action);
  if (call.action && check::is_read(call.action->kind)) {
    request.mode = Mode::kRead;
    request.once = false;
  }
  encode(request, std::move(call.words), profile_.typed_database);
}

void Clients::make_transaction(ClientCall& request, Client& client, const Bytes& suffix) {
  const Bytes key = "r" + suffix;
  const Bytes counter = "n" + suffix;
  const Bytes value = fmt::format("t{}", requests_.size());
  std::vector<Bytes> commands;
  commands.push_back(encode_words({"GET", key}));
  commands.push_back(encode_words({"INCR", counter}));
  commands.push_back(encode_words({"SET", key, value}));
  request.record.actions = {{.kind = ActionKind::kGet, .key = key},
                            {.kind = ActionKind::kAdd, .key = counter, .argument = "1"},
                            {.kind = ActionKind::kPut, .key = key, .argument = value}};
  std::vector<kv::Watched> watched;
  const auto known = client.revisions.find(key);
  if (known != client.revisions.end() && client.random.chance(1, 2)) {
    watched.push_back({key, known->second});
    request.record.actions.back().expected_revision = known->second;
  }
  encode_transaction(request, watched, commands);
}

bool Clients::handle_reply(ClientCall& request, const kv::Reply& reply, Index index) {
  if (!request.calls.empty()) return handle_evaluated_reply(request, reply);
  Client& client = clients_[request.client];
  std::vector<Action>& actions = request.record.actions;
  if (actions.size() > 1) {
    const auto* array = std::get_if<kv::Array>(&reply.value);
    if (reply.is_error()) return false;
    for (std::size_t i = 0; array != nullptr && i < actions.size(); ++i) {
      if (!record_reply(actions[i], array->items.at(i))) return false;
    }
    // The write to a watched key is checked like KV.CAS, so that the checker rejects both a commit
    // after a change and an abort without one.
    if (actions.back().expected_revision != 0) actions.back().kind = ActionKind::kCompareRevision;
    if (array == nullptr) {
      coverage_.hit(Path::kWatchConflict);
      actions.erase(actions.begin(), actions.end() - 1);
      actions.back().succeeded = false;
    }
  } else if (actions.empty()) {
    if (reply.is_error()) return false;
    if (!request.stream) return true;
    streams_.check_reply(request.node, *request.stream, reply);
    const auto* trimmed = std::get_if<std::int64_t>(&reply.value);
    if (request.stream->kind == StreamCall::Kind::kTrim && trimmed != nullptr && *trimmed > 0) {
      coverage_.hit(Path::kStreamTrimmed);
    }
    return true;
  } else if (!record_reply(actions.front(), reply)) {
    return false;
  }
  Action& last = actions.back();
  if (is_multi_page_read(last)) coverage_.hit(Path::kMultiPageRead);
  // A retry has its own log index but returns the reply of the first attempt.
  if (request.attempt == 1 && request.mode == Mode::kWrite) {
    request.record.index = index.value();
    const bool is_watched = last.kind == ActionKind::kCompareRevision && actions.size() > 1;
    if (last.kind == ActionKind::kPut || is_watched) last.revision = index.value();
  }
  if (request.once && request.attempt > 1) coverage_.hit(Path::kOnceDeduplicated);
  if (request.mode == Mode::kLocalRead && last.result && last.revision < request.known_revision) {
    invariants_.report(
        Check::kMonotonicReads, request.node,
        fmt::format("client {} had seen revision {} of {}, but then read revision {}",
                    request.client, request.known_revision, last.key, last.revision));
  }
  if (last.key.starts_with('r') && last.revision != 0) {
    client.revisions[last.key] = last.revision;
    client.max_seen_index = std::max(client.max_seen_index, Index(last.revision));
  }
  return true;
}

void Clients::check_exactly_once(std::uint8_t node, const kv::StateMachine& state) {
  for (const StreamCall& call : streams_.make_full_reads()) {
    streams_.check_reply(node, call, state.read(encode_words(call.words()), 0));
  }
  for (const auto& [key, tags] : tags_) {
    Bytes encoded = encode_words({"GET", key});
    const Bytes text = text_or_empty(state.read(encoded, 0));
    for (const Tag& tag : tags) {
      std::size_t count = 0;
      for (std::size_t offset = 0; (offset = text.find(tag.tag, offset)) != Bytes::npos; ++offset) {
        if (offset == 0 || text[offset - 1] == ',') ++count;
      }
      if (count > 1 || (tag.acked && count == 0)) {
        invariants_.report(Check::kExactlyOnce, node,
                           fmt::format("{} contains tag {} {} times on node {}: \"{}\"", key,
                                       tag.tag, count, node, text));
      }
    }
  }
}

}  // namespace kvcluster::sim
