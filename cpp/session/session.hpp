// One client's conversation: commands in, replies out, in order. Knows no socket: its owner feeds
// it bytes and sends what it appends to the output.
//
// A data command is encoded straight into the batch of this turn and keeps a place in the reply
// queue; a local command is answered at once, behind the replies that are still due.
//
// Thread-safety: none; the reactor thread only.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/bytes.hpp"
#include "kv/reply.hpp"
#include "replica/replica.hpp"
#include "session/blocked_command.hpp"
#include "session/client_state.hpp"
#include "session/command_dispatch.hpp"
#include "session/reply_queue.hpp"
#include "session/script_window.hpp"
#include "session/session_context.hpp"
#include "session/transaction.hpp"
#include "wire/resp_parser.hpp"

namespace kvcluster::session {

class Session {
 public:
  // `context` and `output` must outlive the session. Ids are unique while the node runs, and below
  // 2^40.
  Session(std::uint64_t id, std::string address, SessionContext& context, Bytes& output);
  ~Session();
  Session(const Session&) = delete;
  Session& operator=(const Session&) = delete;

  // Runs the commands in `input`, which begins with the first byte that was not used up before.
  // Stops early when blocked() or closing(). Returns how many bytes were used up.
  [[nodiscard]] std::size_t feed(BytesView input);

  // One completion of this session's; others are ignored.
  void complete(replica::Completion&& completion);

  // The id of the connection that a completion belongs to.
  [[nodiscard]] static std::uint64_t connection_of(std::uint64_t completion_id);

  // Takes no more input before a completion: the pipeline or its window of scripts is full, what is
  // being read may take too much memory, or the next command depends on a reply (WATCH).
  [[nodiscard]] bool blocked() const;
  // Takes no more input at all; to be closed once idle() and all output is sent.
  [[nodiscard]] bool closing() const { return client_.closing; }
  // A wrong password was given just now, or others have their turn: blocked() until the owner calls
  // go_on(), at client().held_until.
  [[nodiscard]] bool held_back() const { return client_.held_until != Instant{}; }
  void go_on() { client_.held_until = Instant{}; }
  // Replies that the client has not taken, beyond which its next commands wait.
  [[nodiscard]] std::size_t output_limit() const;
  // A blocking command is under way: blocked(), for as long as the client likes.
  [[nodiscard]] bool waiting() const { return blocked_.has_value(); }
  // One of the keys that it waits for has changed. See KeyWaits::Offer.
  bool retry_blocked(bool may_take = true);
  // Ends the wait, if there is one, as soon as no request of it is under way. `answer`: nil when
  // its time is over, or an error.
  void unblock(const kv::Reply& answer);
  // The output is with the system: appends the entries of the pops that it answered, if the client
  // has asked something since, or they were applied before `old`.
  void take_sent_pops(Instant old, std::vector<Index>& pops);
  // A message to a subscriber: `words` are so many bulk strings, encoded.
  void push_message(std::size_t count, BytesView words);
  // Lines of MONITOR, encoded.
  void push_monitored(BytesView lines);
  // CLIENT TRACKING, of this client or one that redirects to it. `keys`: an array; nil: all.
  void invalidate(const kv::Reply& keys);
  // Waits on a linearizable connection, which needs a quorum to be there.
  [[nodiscard]] bool waits_for_cluster() const { return waiting() && !blocked_->is_local; }
  // Pushes to whoever watches keys, until the output has grown by `room`, or so many `revisions`
  // of one short change were looked at, which is taken off. `progress`: also marks of progress.
  // False: there may be more.
  bool tell_changes(const replica::ChangeRing& ring, std::size_t room, std::size_t& revisions,
                    bool progress);
  // The rest of a pipeline has arrived, and waits for the replies before it.
  [[nodiscard]] bool is_throttled() const { return is_throttled_; }
  // No reply is due.
  [[nodiscard]] bool idle() const { return replies_.empty(); }
  [[nodiscard]] std::size_t pending_replies() const { return replies_.size(); }
  // Bytes of replies that wait for one before them.
  [[nodiscard]] std::size_t held_bytes() const { return replies_.held_bytes(); }
  // All that the node keeps for this client, but for the connection's buffers.
  [[nodiscard]] std::size_t memory_bytes() const;
  // Takes no more commands, and waits for no key any more.
  void stop();
  // Likewise, because the client has closed its sending half, or all of the connection.
  void hang_up();
  // Those that this node knows: what this one's may no longer do ends now.
  void users_changed();

  [[nodiscard]] const ClientState& client() const { return client_; }
  // What CLIENT INFO says of this connection (session_client_line.cpp).
  [[nodiscard]] std::string client_line() const;

 private:
  // A request's id: the connection, then the number of its reply modulo 2^24.
  static constexpr unsigned kNumberBits = 24;
  static constexpr std::uint64_t kNumberMask = (std::uint64_t{1} << kNumberBits) - 1;

  // Values are taken for about so large until others are met, or known to be in the state.
  static constexpr std::size_t kUsualValue = std::size_t{1} << 20U;

  [[nodiscard]] bool is_pipeline_full() const;
  [[nodiscard]] std::size_t run_commands(BytesView input);
  [[nodiscard]] bool execute_or_wait(Args args);
  void rest_after_long_turn();
  void execute(const LocalCommand* local, Args args);
  void dispatch(const LocalCommand* local, Args args);
  void run_local(const LocalCommand& command, Args args);
  void propose(const LogRequest& request);
  void run_data(Args args);
  [[nodiscard]] std::size_t values_in_reply(const kv::RequestInfo& info, Args args);
  [[nodiscard]] ReplyKind kind_of(const kv::RequestInfo& info, BytesView name) const;
  void answer(std::uint64_t id, const ReplyQueue::Waiting& waiting, const kv::Reply& reply);
  void queue_data(Args args);
  void queue_local(const LocalCommand& command, Args args);
  // It takes its place in EXEC's answer.
  void queue_reply(kv::Reply answer);
  // Replies QUEUED, or aborts a transaction that has grown too large.
  void confirm_queued();

  // The handlers of local commands.
  friend std::span<const LocalCommand> local_commands();
  void run_discard(Args args);
  void run_exec(Args args);  // also KV.ONCE client sequence EXEC
  void run_multi(Args args);
  void run_reset(Args args);
  void run_select(Args args);
  void run_unwatch(Args args);
  void run_watch(Args args);
  // session_backup.cpp
  void run_backup(Args args);
  void tell_log(Index from);
  // session_watches.cpp
  void run_key_watch(Args args);
  void run_key_unwatch(Args args);
  bool tell(KeyWatch& watch, const replica::ChangeRing& ring, std::size_t most,
            std::size_t& revisions, Bytes& out);
  // session_tracking.cpp
  void note_held_keys(Args args, const kv::RequestInfo& info);
  void note_own_write(Index revision);
  // False: there are more.
  bool evict_held_keys(HeldKeys& held, Bytes& out);
  void send_invalidation(HeldKeys& held, kv::Reply keys, Bytes& out);
  void end_caching(BytesView command);
  void note_held_keys_of_transaction();
  bool tell_held(KeyWatch& watch, const replica::ChangeRing& ring, std::size_t most,
                 std::size_t& revisions, Bytes& out);

  // session_pause.cpp
  [[nodiscard]] bool waits_for_pause(Args args);
  [[nodiscard]] bool counts_as_write(Args args) const;

  // stats/session_stats.cpp
  // What a command has changed of these tells what became of it.
  struct BeforeCommand {
    std::uint64_t errors = 0;
    std::uint64_t next_reply = 0;
    bool in_transaction = false;
  };
  void note_command(CommandFigures& figures, Args args, const BeforeCommand& before);
  void note_answer(std::uint64_t id, const ReplyQueue::Waiting& waiting, bool has_failed);
  void log_slow(ShownCommand command, Duration took);

  // stats/session_monitor.cpp
  void run_monitor(Args args);
  void show_to_monitors(Args args);
  void end_forbidden_monitor();

  // session_users.cpp
  void execute_as_user(const LocalCommand* local, Args args);
  void fail_transaction(const kv::Command& rejected, Args args);
  [[nodiscard]] bool asks_cluster(const kv::Command& command) const;
  [[nodiscard]] bool admit(const kv::Command& command, Args args);
  [[nodiscard]] bool settle_login();
  void refuse(const kv::AccessRefusal& refusal);
  // The command under way waits for the newest users, and is parsed again.
  void catch_up();
  void caught_up(std::uint64_t id, const ReplyQueue::Waiting& waiting, kv::Reply reply);
  // A handler has asked for the newest users. True: they are here, and it is to be called again.
  [[nodiscard]] bool runs_again();
  [[nodiscard]] bool has_newest_state() const;
  // Of the blocking command that is under way.
  [[nodiscard]] std::optional<kv::AccessRefusal> judge_blocked() const;
  void end_forbidden_watches();
  [[nodiscard]] kv::Reply own_keys(const kv::UserRights* rights, kv::Reply reply) const;
  void become_default();

  // session_blocking.cpp
  void block(Args args, Bytes request, const kv::RequestInfo& info,
             replica::RequestBatch::Mode mode);
  void complete_blocked(const kv::Reply& answer, Index index);
  void propose_blocked();
  void answer_blocked(const kv::Reply& answer);
  void note_pop(const replica::Completion& completion);

  // session_subscriptions.cpp
  void run_subscribe(Args args);
  void run_unsubscribe(Args args);
  void confirm_subscription(BytesView command, ChannelKind kind, std::optional<BytesView> name);
  // Where the next message goes; write it before any other call.
  [[nodiscard]] Bytes& message_output();
  // True: it was refused, or answered, as RESP2 has it for a subscriber.
  [[nodiscard]] bool answer_as_subscriber(const LocalCommand* local, Args args);
  void end_forbidden_subscriptions();

  [[nodiscard]] kv::Asker asker() const;
  // Why this node cannot take such a request now, as an error text; nullopt when it can.
  [[nodiscard]] std::optional<std::string> refusal(bool linearizable, std::uint16_t slot) const;
  [[nodiscard]] std::uint16_t slot_of(BytesView key) const;
  // The request that was just encoded into the batch becomes one of this turn.
  // `waiting.request_bytes`: what else waits with it, for its answer.
  std::uint64_t commit(replica::RequestBatch::Mode mode, ReplyQueue::Waiting waiting);
  [[nodiscard]] replica::RequestBatch::Mode read_mode() const;

  [[nodiscard]] bool is_silent() const { return client_.replies != ReplyMode::kOn; }
  // A reply that is known at once.
  void reply(const kv::Reply& reply);
  void reply_ok();
  void reply_error(BytesView text);
  // Makes the final reply out of a completion's.
  [[nodiscard]] kv::Reply finish(const ReplyQueue::Waiting& waiting, std::uint64_t id,
                                 kv::Reply reply);
  // What this client is told of a command that was certainly not applied.
  [[nodiscard]] kv::Reply told_of(kv::Reply refusal, const ReplyQueue::Waiting& waiting) const;
  void count_error(const kv::Reply& reply);
  void apply_limits();

  SessionContext& context_;
  ClientState client_;
  ReplyQueue replies_;
  wire::RespParser parser_;
  Transaction transaction_;
  ScriptWindow script_window_;
  std::size_t request_bytes_ = 0;                // requests without an answer
  std::size_t under_way_bytes_ = 0;              // likewise, and what their answers may come to
  std::size_t large_value_bytes_ = kUsualValue;  // what the next value may take, by those of late
  std::size_t parser_limit_ = 0;  // the max_request_bytes that the parser has; 0 before AUTH

  bool handler_ran_ = false;  // of the last command, if that was a local one
  // By the number of the reply: for SLOWLOG, should they take long.
  absl::flat_hash_map<std::uint64_t, ShownCommand> kept_commands_;
  std::size_t kept_command_bytes_ = 0;

  // The newest users are on their way: nothing is parsed meanwhile.
  bool catching_up_ = false;
  kv::Reply behind_;                                    // why they could not be had
  std::shared_ptr<const kv::UserRights> queued_under_;  // at MULTI

  // WATCH whose revisions are on their way: nothing is parsed meanwhile.
  bool watching_ = false;
  std::vector<Bytes> watch_keys_;
  // Likewise, an EXEC with a SELECT in it: that counts only when the transaction is applied.
  struct Selecting {
    std::uint64_t id = 0;  // of the request
    kv::Database database = 0;
  };
  std::optional<Selecting> selecting_;
  std::optional<BlockedCommand> blocked_;  // nothing is parsed meanwhile
  struct UnconfirmedPop {
    std::uint64_t reply = 0;  // its number
    Index entry;
    Instant applied_at;
  };
  std::vector<UnconfirmedPop> unconfirmed_pops_;
  std::uint64_t answered_when_asked_ = 0;  // so many replies had left when input came last
  bool has_hung_up_ = false;
  // A row of commands is over when all that came is read and answered.
  std::size_t writes_in_row_ = 0;
  bool has_input_left_ = false;
  bool is_throttled_ = false;  // that input waits for the pipeline, and may contain writes
  // Until the replies before this number have left, messages wait behind them.
  std::uint64_t messages_from_ = 0;
  Bytes watch_changes_;                     // kept for its memory
  std::vector<Bytes> held_in_transaction_;  // keys that are read between MULTI and EXEC
  // By request id: what EXEC puts between the applied commands' replies.
  std::map<std::uint64_t, LocalReplies> exec_local_replies_;
  // Likewise: with whose rights KEYS or SCAN was sent. He may be somebody else by now.
  std::map<std::uint64_t, std::shared_ptr<const kv::UserRights>> key_names_for_;
};

// The push that ends a watch of keys; `next`: the revision from which it could go on.
void append_unwatch(BytesView prefix, Index next, BytesView text, Bytes& out);

}  // namespace kvcluster::session
