// Looks after the clients that wait for something other than the reply to a request: blocked
// commands, subscribers, monitors, watchers, and pops whose delivery is to be confirmed.
//
// Thread-safety: none; it lives on the reactor's thread.
#pragma once

#include <asio/io_context.hpp>
#include <asio/steady_timer.hpp>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string_view>
#include <vector>

#include "node/news.hpp"
#include "server/client_log.hpp"
#include "server/connected_client.hpp"

namespace kvcluster::server {

class WaitingClients {
 public:
  // All that is given must outlive this object.
  WaitingClients(asio::io_context& io, ClientHost& host, session::SessionContext& context,
                 ClientLog& log)
      : host_(host), context_(context), log_(log), wait_timer_(io), tell_timer_(io) {}

  // As in node::Clients.
  void changes_applied();
  void tell(const node::News& news);

  // Sets the timer, if anybody waits. Cheap: for every step of every client.
  void arm();
  // Offers blocked clients what has become free for them, once for all of this turn.
  void serve_soon();
  // Those that CLIENT UNBLOCK has named.
  void unblock();
  // Of another leader, if there is one. Cheap: for every turn.
  void tell_master_switch();
  // Of the commands that were fed since the last call.
  void tell_monitors();
  // Not in the same turn, which would have no end while there is more to tell.
  void tell_watchers_soon();

  // --return-pops: notes the pops whose replies the system has taken, to confirm them.
  // See Session::take_sent_pops().
  void collect_sent_pops(ConnectedClient& client, Instant old = Instant::max());
  // Nothing unless it is the completion of a confirmation.
  void complete_confirmation(const replica::Completion& completion);
  // Not 0 while a confirmation is due, or under way.
  [[nodiscard]] std::size_t unconfirmed_pops() const {
    return context_.with_unconfirmed_pops.size() + sent_pops_.size() + confirming_.size();
  }

 private:
  using Connections = std::vector<std::uint64_t>;

  // `act` on the sessions of these connections; their replies leave with this turn.
  void for_each(const Connections& connections, const std::function<void(session::Session&)>& act);
  void serve();
  void confirm_pops();
  void look_after_waits();
  void tell_watchers(bool progress);
  void deliver(const node::News::Message& message);
  // As for_each(), where `act` pushes so many bytes: who does not read them is closed.
  void push_to(const Connections& connections, std::size_t bytes,
               const std::function<void(session::Session&)>& act);
  // Counts what the subscribers were sent, and closes those that do not read.
  void review_receivers();
  void close_subscribers_before(Index index);
  void close_subscriber(ConnectedClient& client, std::string_view why);

  ClientHost& host_;
  session::SessionContext& context_;
  ClientLog& log_;
  asio::steady_timer wait_timer_;
  asio::steady_timer tell_timer_;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);  // for handlers that outlive this
  Instant wait_due_ = Instant::max();                           // of the timer; max: it is not set
  bool tell_armed_ = false;
  std::uint64_t tell_first_ = 0;  // the connection
  Instant progress_due_{};
  Instant leader_seen_{};
  std::vector<Index> sent_pops_;
  std::map<std::uint64_t, std::vector<Index>> confirming_;  // by the id of the request
  std::uint16_t next_confirmation_ = 0;                     // ids of no connection
  bool serve_armed_ = false;
  Connections receivers_;            // of messages, since review_receivers()
  std::size_t delivered_bytes_ = 0;  // likewise
};

}  // namespace kvcluster::server
