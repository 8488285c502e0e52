#include "server/client_socket.hpp"

#include <memory>
#include <utility>

#include "net/client_connection.hpp"
#include "net/ip_address.hpp"

namespace kvcluster::server {
namespace {

// Any call into `clients_` may destroy this object, so it must be the last action of a handler.
class ClientSocket final : public frontend::Socket, net::ClientHandler {
 public:
  ClientSocket(net::Incoming incoming, net::FlushQueue& flush_queue,
               const net::ClientOptions& options, frontend::Clients& clients)
      : clients_(clients),
        local_(std::move(incoming.local)),
        denial_(incoming.denial),
        connection_(
            net::ClientConnection::start(std::move(incoming), flush_queue, *this, options)) {}
  ~ClientSocket() override { connection_->close(); }

  void set_id(std::uint64_t id) { id_ = id; }

  [[nodiscard]] std::string remote() const override { return connection_->remote(); }
  [[nodiscard]] BytesView local() const override { return local_; }
  [[nodiscard]] std::string source() const override { return net::source_address(remote()); }
  [[nodiscard]] wire::OutputBuffer& output() override { return connection_->output_buffer(); }
  void schedule_flush() override { std::ignore = connection_->output(); }
  void schedule_early_flush() override { connection_->schedule_early_flush(); }
  [[nodiscard]] bool has_hung_up() const override { return connection_->has_hung_up(); }
  [[nodiscard]] Duration age() const override { return connection_->time_since_sending(); }
  [[nodiscard]] Duration acknowledge_input() override { return connection_->acknowledge_now(); }
  void become_link() override {
    connection_->shorten_send_queue();
    connection_->release_permit();
  }
  [[nodiscard]] BytesView denial() const override { return denial_; }
  void send_now() override {
    connection_->write_output();
    schedule_flush();
  }
  void close_after_flush() override { connection_->close_after_flush(); }
  [[nodiscard]] bool has_unused_input() const override { return connection_->has_unused_input(); }
  void set_flow(frontend::Flow flow) override {
    switch (flow) {
      case frontend::Flow::kReading:
        return connection_->resume_reading();
      case frontend::Flow::kBuffering:
        return connection_->buffer_input();
      case frontend::Flow::kPaused:
        return connection_->pause_reading();
    }
  }
  void set_limits(std::size_t max_input_bytes, Duration idle_timeout) override {
    connection_->set_max_input(max_input_bytes);
    connection_->set_idle_timeout(idle_timeout);
  }
  void update_memory_usage() override { connection_->update_memory_usage(); }
  [[nodiscard]] std::size_t memory_bytes() const override { return connection_->memory_bytes(); }

 private:
  using Connection = net::ClientConnection;

  std::size_t on_bytes(Connection& /*connection*/, BytesView bytes) override {
    return clients_.on_input(id_, bytes);
  }
  void on_closed(Connection& /*connection*/, const std::string& /*reason*/) override {
    clients_.on_closed(id_);
  }
  bool on_end_of_input(Connection& /*connection*/) override {
    return clients_.on_end_of_input(id_);
  }
  void on_drained(Connection& /*connection*/) override { clients_.on_drained(id_); }
  bool is_waiting(Connection& /*connection*/) override { return clients_.is_waiting(id_); }

  frontend::Clients& clients_;
  std::string local_;
  BytesView denial_;
  std::shared_ptr<Connection> connection_;
  std::uint64_t id_ = 0;
};

}  // namespace

void accept_client(net::Incoming incoming, net::FlushQueue& flush_queue,
                   const settings::ClientLimits& limits, frontend::Clients& clients) {
  const net::ClientOptions options{.keepalive = limits.tcp_keepalive,
                                   .memory_total = clients.memory_total()};
  auto socket = std::make_unique<ClientSocket>(std::move(incoming), flush_queue, options, clients);
  ClientSocket& accepted = *socket;
  accepted.set_id(clients.accept(std::move(socket)));
}

}  // namespace kvcluster::server
