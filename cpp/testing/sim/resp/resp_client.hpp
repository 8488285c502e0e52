// A simulated Redis client. A workload is a coroutine that awaits its clients:
//
//   const Response response = co_await client.call("GET", key);
//
// Not thread-safe.
#pragma once

#include <absl/functional/function_ref.h>
#include <fmt/format.h>

#include <coroutine>
#include <memory>
#include <optional>
#include <span>

#include "testing/check/history.hpp"
#include "testing/sim/resp/client_stream.hpp"
#include "wire/resp_reply_parser.hpp"

namespace kvcluster::sim {

// A coroutine that starts immediately, and is destroyed with this object.
class Task {
 public:
  struct promise_type {  // NOLINT(readability-identifier-naming): the language requires this name
    Task get_return_object() {
      return Task(std::coroutine_handle<promise_type>::from_promise(*this));
    }
    static std::suspend_never initial_suspend() { return {}; }
    static std::suspend_always final_suspend() noexcept { return {}; }
    static void return_void() {}
    static void unhandled_exception() { throw; }
  };

 private:
  explicit Task(std::coroutine_handle<> handle)
      : frame_(handle.address(),
               [](void* frame) { std::coroutine_handle<>::from_address(frame).destroy(); }) {}

  std::unique_ptr<void, void (*)(void*)> frame_;
};

// A reply or push message. It is empty if the connection closed or the wait timed out.
struct Response {
  // Every error but UNCERTAIN promises that the command was not applied.
  [[nodiscard]] check::Outcome outcome() const;
  [[nodiscard]] bool ok() const { return outcome() == check::Outcome::kOk; }
  [[nodiscard]] bool is_error(BytesView code) const;
  [[nodiscard]] bool is_nil() const;
  // The elements of an array. Empty for other replies.
  [[nodiscard]] std::span<const kv::Reply> items() const;

  std::optional<kv::Reply> reply;
};

// Returns the text of a string, an error or an integer, and an empty string for other replies.
[[nodiscard]] Bytes to_text(const kv::Reply& reply);
// Returns 0 unless the reply is an integer or its decimal text.
[[nodiscard]] std::int64_t to_number(const kv::Reply& reply);

using Hosts = std::vector<std::unique_ptr<Host>>;  // indexed by node id

class RespClient {
 public:
  struct Wait {
    [[nodiscard]] bool await_ready() const { return client.is_ready(); }
    void await_suspend(std::coroutine_handle<> handle) const { client.suspend(handle); }
    Response await_resume() const { return {std::exchange(client.reply_, std::nullopt)}; }

    RespClient& client;
  };

  RespClient(World& world, const Hosts& hosts, std::uint64_t number)
      : world_(world),
        hosts_(hosts),
        number_(number),
        random_(random_stream(world.seed, Stream::kClients, number)) {}

  // Returns a random node other than `avoided`. Unless `any_node` is set, a client prefers the
  // leader if followers do not forward.
  [[nodiscard]] Host& choose_host(bool any_node, std::uint8_t avoided = 0);
  // These open a new connection.
  void connect(bool any_node = false) { connect_to(choose_host(any_node)); }
  void connect_to(Host& host, Link link = Link::kErratic);
  // `open` returns a connection that calls its argument on each change. It has no host() or
  // stream().
  void connect_with(absl::FunctionRef<std::shared_ptr<ClientEnd>(std::function<void()>)> open);
  // Connects unless the connection is open and its last reply was not an error. Also reconnects at
  // random, so that each client visits all nodes.
  void maybe_reconnect();
  void disconnect();
  // Disconnects, and never resumes the waiting coroutine.
  void stop();

  // Buffers a command. The next wait sends all buffered commands in one write.
  void send(std::span<const Bytes> words);
  template <typename... Words>
  void send(const char* name, const Words&... words) {
    const Bytes command[] = {name, fmt::to_string(words)...};
    send(command);
  }
  // Sends the buffered commands now. Returns true if they will arrive in one piece.
  bool flush();
  void half_close();

  // Waits for the next reply. Reports a violation if a running node exceeds all of its timeouts.
  [[nodiscard]] Wait receive() { return wait(Goal::kReply, {}); }
  template <typename... Words>
  [[nodiscard]] Wait call(const char* name, const Words&... words) {
    send(name, words...);
    return receive();
  }
  // Waits up to `timeout` for a message, or for the reply to a blocking command.
  [[nodiscard]] Wait listen(Duration timeout) { return wait(Goal::kMessage, timeout); }
  [[nodiscard]] Wait sleep(Duration time) { return wait(Goal::kTime, time); }
  [[nodiscard]] Wait sleep_up_to(Duration max) { return sleep(random_duration(random_, max)); }

  [[nodiscard]] bool is_open() const { return end_ && !end_->has_ended(); }
  [[nodiscard]] bool has_unread_output() const { return end_ && !end_->received().empty(); }
  // Returns true if nothing is in transit on the connection, and the node runs with valid data.
  [[nodiscard]] bool is_idle() const;
  // Runs a read on the state of the client's node. Requires: the node is serving.
  [[nodiscard]] kv::Reply peek(const std::vector<Bytes>& words) const;
  void report(Check check, const std::string& text) const;

  // Requires: connect() was called.
  [[nodiscard]] Host& host() const { return stream_->host(); }
  [[nodiscard]] std::shared_ptr<const ClientStream> stream() const { return stream_; }
  [[nodiscard]] std::uint64_t number() const { return number_; }
  // Identifies the current connection among those of all clients.
  [[nodiscard]] std::uint64_t connection() const { return number_ << 32U | connections_; }
  [[nodiscard]] Random& random() { return random_; }

 private:
  enum class Goal : std::uint8_t { kReply, kMessage, kTime };

  [[nodiscard]] Wait wait(Goal goal, Duration timeout);
  [[nodiscard]] bool is_ready();
  void suspend(std::coroutine_handle<> handle);
  void resume() { std::exchange(waiting_, {}).resume(); }
  void arm_timer(Duration delay);
  void on_timer();
  [[nodiscard]] std::uint8_t node_id() const { return stream_ ? host().id() : 0; }
  void trace(std::string_view direction, BytesView text) const;

  World& world_;
  const Hosts& hosts_;
  std::uint64_t number_;
  Random random_;
  std::uint64_t connections_ = 0;
  std::shared_ptr<ClientEnd> end_;
  std::shared_ptr<ClientStream> stream_;  // end_, if it leads to a node
  wire::RespReplyParser parser_;
  Bytes unsent_;
  bool saw_error_ = false;

  std::coroutine_handle<> waiting_;
  Goal goal_ = Goal::kTime;
  Duration timeout_{};
  std::uint64_t timer_ = 0;  // only the latest timer is valid
  std::optional<kv::Reply> reply_;
};

}  // namespace kvcluster::sim
