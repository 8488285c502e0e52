// Client connections: each has a socket and a session, which turns bytes into requests and
// completions back into bytes.
//
// In each turn of the loop the handlers that are ready run first, and sessions parse what clients
// sent into batch(); the node takes that, gives every completion to complete(), and flushes: one
// write a client. What is parsed later because of a completion arrives by the io_context, in the
// next turn. When a connection ends, NodeView::connection_closed() is called.
//
// Places and memory are shared by all clients: when they run out, whoever has most gives way.
//
// Thread-safety: none; it lives on the reactor's thread.
#pragma once

#include <asio/io_context.hpp>
#include <cstdint>
#include <memory>
#include <span>
#include <string>

#include "base/bytes.hpp"
#include "net/listener.hpp"
#include "net/turn.hpp"
#include "node/event_log.hpp"
#include "node/ports.hpp"
#include "replica/replica.hpp"
#include "session/session_context.hpp"

namespace kvcluster::server {

class Clients final : public node::Clients {
 public:
  // All that is given must outlive this object; the view's options() must be there already.
  Clients(asio::io_context& io, net::Turn& turn, session::NodeView& view, node::EventLog& log);
  ~Clients();
  Clients(const Clients&) = delete;
  Clients& operator=(const Clients&) = delete;

  // Takes a client's connection over from the listener.
  void accept(net::Incoming incoming);
  // There is no place for a client from `remote`. True: another one has made room. False: it is to
  // be refused.
  [[nodiscard]] bool make_room(const std::string& remote);
  // The port by which they come; it is closed when the node stops, or by this.
  void come_by(std::unique_ptr<net::Listener> listener);
  void stop_listening();
  // Those of the view, by CONFIG SET.
  void options_changed();

  // Before the completions of a turn: notes the time, and tells of another leader.
  void begin_replies();
  // For LATENCY.
  void note_latency(session::LatencyEvent event, Duration took);

  // node::Clients. A completion for a connection that is gone is dropped.
  [[nodiscard]] replica::RequestBatch& batch() override;
  void complete(replica::Completion&& completion) override;
  void changes_applied() override;
  [[nodiscard]] bool awaits_keys() const override;
  void tell(const node::News& news) override;
  [[nodiscard]] bool stop_reading() override;
  [[nodiscard]] std::size_t pending_replies() const override;
  void close_all() override;

  [[nodiscard]] const session::SessionContext& context() const;

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace kvcluster::server
