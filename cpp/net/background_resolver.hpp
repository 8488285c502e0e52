// Resolves a host name without blocking the event loop.
//
// getaddrinfo() cannot be canceled, and it blocks for many seconds if the name server is down.
// Asio's async_resolve() would make the destructor of the io_context, and thus the shutdown of the
// node, wait that long. This class uses a detached thread instead.
//
// Thread-safety: use only on the io_context thread.
#pragma once

#include <asio/io_context.hpp>
#include <asio/ip/tcp.hpp>
#include <asio/post.hpp>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <system_error>
#include <thread>
#include <utility>

#include "base/endpoint.hpp"

namespace kvcluster::net {

class BackgroundResolver {
 public:
  using Results = asio::ip::tcp::resolver::results_type;
  using Handler = std::function<void(const std::error_code&, const Results&)>;

  BackgroundResolver(asio::io_context& io, Endpoint address)
      : io_(io), address_(std::move(address)) {}
  ~BackgroundResolver() { cancel(); }
  BackgroundResolver(const BackgroundResolver&) = delete;
  BackgroundResolver& operator=(const BackgroundResolver&) = delete;

  // Posts the result to `handler`, which replaces any earlier handler. A lookup that is still in
  // progress supplies that result, so there is at most one thread.
  void resolve(Handler handler) {
    const std::scoped_lock lock(shared_->mutex);
    shared_->handler.swap(handler);
    if (std::exchange(shared_->in_progress, true)) return;
    try {
      std::thread(look_up, shared_, &io_, address_).detach();
    } catch (const std::system_error& error) {  // as at a limit on processes
      finish(*shared_, &io_, error.code(), {});
    }
  }

  // Drops the handler, unless it has been posted. The thread no longer uses the io_context.
  void cancel() {
    Handler dropped;  // Destroyed after the unlock, because it may own this object.
    const std::scoped_lock lock(shared_->mutex);
    shared_->handler.swap(dropped);
  }

 private:
  struct Shared {
    std::mutex mutex;
    Handler handler;           // guarded by mutex
    bool in_progress = false;  // guarded by mutex
  };

  static void look_up(const std::shared_ptr<Shared>& shared, asio::io_context* io,
                      const Endpoint& address) {
    asio::io_context unused;  // A synchronous lookup never runs it.
    std::error_code error;
    const Results results =
        asio::ip::tcp::resolver(unused).resolve(address.host, std::to_string(address.port), error);
    const std::scoped_lock lock(shared->mutex);
    finish(*shared, io, error, results);
  }

  // Requires: the mutex is locked. `io` may be gone unless there is a handler.
  static void finish(Shared& shared, asio::io_context* io, const std::error_code& error,
                     const Results& results) {
    shared.in_progress = false;
    if (!shared.handler) return;
    asio::post(*io, std::bind_front(std::exchange(shared.handler, nullptr), error, results));
  }

  asio::io_context& io_;
  Endpoint address_;
  std::shared_ptr<Shared> shared_ = std::make_shared<Shared>();
};

}  // namespace kvcluster::net
