// The commands that shape a session: transactions, WATCH, RESET.

#include <utility>

#include "kv/parse_command.hpp"
#include "session/session.hpp"

namespace kvcluster::session {
namespace {

using Mode = replica::RequestBatch::Mode;

}  // namespace

void Session::run_multi(Args /*args*/) {
  if (transaction_.active()) return reply_error("ERR MULTI calls can not be nested");
  transaction_.begin();
  queued_under_ = client_.rights;
  held_in_transaction_.clear();
  client_.in_transaction = true;
  reply_ok();
}

void Session::run_discard(Args /*args*/) {
  if (!transaction_.active()) return reply_error("ERR DISCARD without MULTI");
  transaction_.clear();
  client_.in_transaction = false;
  reply_ok();
}

void Session::run_exec(Args args) {
  if (!transaction_.active()) return reply_error("ERR EXEC without MULTI");
  Transaction ended = std::exchange(transaction_, {});
  client_.in_transaction = false;
  if (ended.failed()) {
    return reply_error("EXECABORT Transaction discarded because of previous errors.");
  }
  if (client_.rights != nullptr && client_.rights != queued_under_) {
    return reply_error(
        "EXECABORT Transaction discarded because of: NOPERM the rights of this user were changed "
        "since MULTI; send it again");
  }
  if (ended.encoded_commands().empty() && ended.watched().empty()) {
    client_.database = ended.selected().value_or(client_.database);
    return reply(merge_replies(kv::Reply::array({}), ended.take_local_replies()));
  }
  if (const auto error = refusal(true, 0)) return reply_error(*error);
  Bytes& buffer = context_.batch.begin();
  const kv::Limits& limits = context_.options.limits;
  const auto info =
      args.size() == 1
          ? kv::encode_transaction(ended.watched(), ended.encoded_commands(), limits, buffer)
          : kv::encode_transaction_once(args[1], args[2], ended.watched(), ended.encoded_commands(),
                                        limits, buffer);
  if (!info) {
    context_.batch.abandon();
    const bool is_limit = info.error().code == ErrorCode::kLimitExceeded;
    return reply_error((is_limit ? "EXECABORT Transaction discarded because of: " : "") +
                       info.error().context);
  }
  if (client_.tracks) note_held_keys_of_transaction();
  LocalReplies local = ended.take_local_replies();
  std::size_t held = 0;
  for (const auto& [place, answer] : local) held += memory_of(answer);
  const std::uint64_t id =
      commit(info->is_write ? Mode::kWrite : Mode::kRead, {.kind = ReplyKind::kExec,
                                                           .hash_slot = slot_of(info->key),
                                                           .in_window = true,
                                                           .values = info->values,
                                                           .request_bytes = held});
  if (ended.selected()) selecting_ = {id, *ended.selected()};
  if (!local.empty()) exec_local_replies_.emplace(id, std::move(local));
}

void Session::run_select(Args args) {
  const auto database = kv::parse_database(args[1]);
  const kv::Reply answer = database ? kv::Reply::ok() : kv::Reply::error(database.error().context);
  if (transaction_.active()) {
    if (database) transaction_.select(*database);
    return queue_reply(answer);
  }
  if (database) client_.database = *database;
  reply(answer);
}

void Session::run_watch(Args args) {
  if (transaction_.active()) return reply_error("ERR WATCH inside MULTI is not allowed");
  const Args keys = args.subspan(1);
  const std::uint16_t slot = slot_of(keys.front());
  if (const auto error = refusal(true, slot)) return reply_error(*error);
  kv::encode_revisions(keys, context_.batch.begin(), client_.database);
  commit(Mode::kRead, {.kind = ReplyKind::kWatch, .hash_slot = slot});
  watch_keys_.assign(keys.begin(), keys.end());
  watching_ = true;
}

void Session::run_unwatch(Args /*args*/) {
  // Between MULTI and EXEC Redis queues it, without effect: so it counts as one that is run.
  if (transaction_.active()) return queue_reply(kv::Reply::ok());
  transaction_.unwatch();
  reply_ok();
}

void Session::run_reset(Args /*args*/) {
  transaction_.clear();
  context_.key_watches.remove(client_.id);
  context_.subscriptions.remove_all(client_);
  context_.monitors.erase(client_.id);
  ClientState fresh;
  fresh.id = client_.id;
  fresh.session = this;
  fresh.address = client_.address;
  fresh.since = client_.since;
  fresh.last_used = client_.last_used;
  client_ = std::move(fresh);
  become_default();
  reply(kv::Reply::simple("RESET"));
}

kv::Reply Session::finish(const ReplyQueue::Waiting& waiting, std::uint64_t id, kv::Reply reply) {
  switch (waiting.kind) {
    case ReplyKind::kPlain:
    case ReplyKind::kBlocking:
    case ReplyKind::kCatchUp:
      break;
    case ReplyKind::kPublish:
      if (!reply.is_error()) return kv::Reply::integer(waiting.receivers);
      break;
    case ReplyKind::kKeyNames:
      return own_keys(key_names_for_.extract(id).mapped().get(), std::move(reply));
    case ReplyKind::kExec: {
      auto local = exec_local_replies_.extract(id);
      if (selecting_ && selecting_->id == id) {
        if (std::holds_alternative<kv::Array>(reply.value)) client_.database = selecting_->database;
        selecting_.reset();
      }
      return local.empty() ? std::move(reply)
                           : merge_replies(std::move(reply), std::move(local.mapped()));
    }
    case ReplyKind::kWatch: {
      watching_ = false;
      const auto keys = std::exchange(watch_keys_, {});
      const auto* revisions = std::get_if<kv::Array>(&reply.value);
      if (revisions == nullptr) break;  // an error: nothing is watched
      for (std::size_t i = 0; i < keys.size() && i < revisions->items.size(); ++i) {
        const auto* revision = std::get_if<std::int64_t>(&revisions->items[i].value);
        if (revision != nullptr) {
          transaction_.watch({keys[i], static_cast<std::uint64_t>(*revision), client_.database});
        }
      }
      return kv::Reply::ok();
    }
  }
  return reply;
}

}  // namespace kvcluster::session
