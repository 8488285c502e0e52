// One end of a *link*, the connection that carries a proxy's streams to a node. Each stream has a
// *channel*, which behaves like a TCP connection. One read and one write thus serve many clients.
//
// A message is `u8 kind | u64 channel | u32 size`. The bytes of kData and kReport follow it. Only
// the proxy opens channels and probes, so a link starts with kOpen.
//
// Each direction of a channel may have kWindowBytes that were sent and not acknowledged, and the
// channels take turns. A slow reader or a large value therefore stops no other channel. A sender
// may also *borrow* a larger window, as long as all of its channels borrow at most kSharedBytes.
//
// Thread-safety: none.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "wire/output_buffer.hpp"

namespace kvcluster::wire {

enum class LinkMessage : std::uint8_t {
  kOpen = 0x90,  // No command starts with this byte. Channel 0 is a probe
  kData,
  kWindow,  // acknowledges `size` bytes
  kEnd,     // follows the channel's last data. Channel 0 announces that the proxy is stopping
  kReset,   // closes both directions, ahead of the data that waits for the window. Size 1: final
  kEchoRequest,
  kEcho,
  // A proxy of version 0.8.0 sends no probe, and so gets neither of these.
  kReport,  // answers a probe (probe_report.hpp)
  kBusy,    // the node is doing long work, and answers later
};
void encode(LinkMessage kind, std::uint64_t channel, std::size_t size, Bytes& out);

class Link {
 public:
  static constexpr std::size_t kHeaderBytes = 13;
  static constexpr std::size_t kWindowBytes = std::size_t{256} << 10U;
  static constexpr std::size_t kMaxWindowBytes = std::size_t{8} << 20U;
  static constexpr std::size_t kSharedBytes = std::size_t{32} << 20U;
  static constexpr std::size_t kMaxReportBytes = 4096;

  // The events may create and destroy channels, but must not destroy the link.
  class Channel {
   public:
    // Opens a channel. Requires: the link outlives it.
    explicit Channel(Link& link);
    // Accepts the channel of on_open(). `total` is charged for its output.
    Channel(Link& link, std::uint64_t id, MemoryShare::Total total);
    // Resets the channel, and discards output().
    virtual ~Channel();
    Channel(const Channel&) = delete;
    Channel& operator=(const Channel&) = delete;

    // Appends to output() what the link cannot take at once.
    void send(BytesView bytes);
    // The bytes that wait for the window or for their turn. A reset closes this buffer.
    [[nodiscard]] OutputBuffer& output() { return output_; }
    [[nodiscard]] const OutputBuffer& output() const { return output_; }
    void schedule_flush();
    // Sends output() at once, as far as it can borrow the window. A reset would discard it.
    void send_ahead();
    // Half-closes the channel after output().
    void end_output();
    // Lets the remote end replace the input that has arrived.
    void acknowledge();
    [[nodiscard]] std::uint64_t id() const { return id_; }
    // A final reset is the node's decision about this client, whom no other node should continue.
    void set_final(bool is_final) { is_final_ = is_final; }
    [[nodiscard]] bool is_final() const { return is_final_; }

   private:
    friend class Link;
    virtual void on_data(BytesView bytes) = 0;
    // After a half-close or a reset.
    virtual void on_end() = 0;
    // Follows schedule_flush(), once output() is empty.
    virtual void on_flushed() = 0;
    // On a proxy, precedes an echo that overtakes output().
    virtual void on_overtaken() {}

    [[nodiscard]] std::size_t credit(bool may_borrow) const;
    void set_in_flight(std::size_t bytes);

    Link& link_;
    const std::uint64_t id_;
    OutputBuffer output_;
    std::size_t in_flight_ = 0;
    std::size_t unacknowledged_ = 0;
    bool is_scheduled_ = false;
    bool must_end_ = false;
    bool is_final_ = false;
  };

  // A node borrows freely. A proxy does so only in send_ahead(), which spares the node's memory.
  explicit Link(bool is_node = false) : is_node_(is_node) {}
  virtual ~Link() = default;
  Link(const Link&) = delete;
  Link& operator=(const Link&) = delete;

  // Consumes all of `bytes`. Errors: kCorruption, after which the link must be closed.
  [[nodiscard]] Status receive(BytesView bytes);
  // Returns the next batch of messages, in which the channels take turns. The caller repeats this
  // once the batch is written, until it is empty.
  [[nodiscard]] Bytes take_batch();
  // The connection has ended. Resets all channels, each of which first receives `last_data`.
  void reset_channels(BytesView last_data = {});

  // A node of version 0.8.0 closes the link instead of answering.
  void probe() { queue(LinkMessage::kOpen, 0); }
  // Tells the node to start no more blocking pops. Requires: a channel or a probe came first.
  void announce_stop() { queue(LinkMessage::kEnd, 0); }
  // When the echo arrives, so has everything that the remote end had sent before the request.
  void request_echo();
  [[nodiscard]] bool awaits_echo() const { return echoes_ > 0; }
  // Returns true if the remote end causes messages faster than it reads them.
  [[nodiscard]] bool has_backlog() const { return pending_.size() >= kBatchBytes; }

  [[nodiscard]] Channel* find(std::uint64_t id) const;
  [[nodiscard]] std::size_t size() const { return channels_.size(); }
  [[nodiscard]] bool has_had_channel() const { return last_id_ > 0; }
  // In ascending order, so that the simulator is deterministic.
  [[nodiscard]] std::vector<std::uint64_t> ids() const;

 protected:
  // Closes a channel that on_open() has not accepted, after sending `error`.
  void refuse(std::uint64_t id, BytesView error);
  void answer_probe(BytesView report);

 private:
  static constexpr std::size_t kBatchBytes = std::size_t{64} << 10U;

  // The owner must call take_batch() soon, but not from within this call.
  virtual void on_output() = 0;
  virtual void on_open(std::uint64_t id) { refuse(id, {}); }
  virtual void on_stop() {}
  virtual void on_probe() {}
  virtual void on_report(BytesView /*report*/) {}
  virtual void on_busy() {}

  [[nodiscard]] Status dispatch(BytesView header);
  void queue(LinkMessage kind, std::uint64_t channel, std::size_t size = 0);
  void queue_data(Channel& channel, BytesView bytes);
  // Returns false if the channel has no output or no credit.
  bool queue_output(Channel& channel, bool may_borrow);
  void take_turn(Channel& channel);
  void echo();

  const bool is_node_;
  std::size_t borrowed_ = 0;
  absl::flat_hash_map<std::uint64_t, Channel*> channels_;
  std::deque<std::uint64_t> scheduled_;
  std::uint64_t last_id_ = 0;
  std::uint64_t echoes_ = 0;  // that it awaits
  Bytes pending_;
  Bytes header_;  // if it is incomplete
  std::uint64_t data_channel_ = 0;
  std::size_t data_bytes_ = 0;   // the rest of a kData or kReport message
  std::optional<Bytes> report_;  // if it is incomplete
};

}  // namespace kvcluster::wire
