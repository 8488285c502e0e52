// The requests of one event loop iteration, encoded into a single buffer that their log entries
// then share.
#pragma once

#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "base/time.hpp"

namespace kvcluster::replica {

class RequestBatch {
 public:
  // The connection of the read that a node runs for the probes of proxies. No client waits for it.
  static constexpr std::uint64_t kProbeConnection = UINT64_MAX;

  enum class Mode : std::uint8_t {
    kWrite,
    kRead,       // linearizable
    kLocalRead,  // reads the local state in any role (READONLY, KV.HASH)
  };
  struct Item {
    std::uint64_t id = 0;          // chosen by the caller and returned in Completion
    std::uint64_t connection = 0;  // commands of one connection keep their order
    Mode mode = Mode::kRead;
    Index min_index;               // a local read waits until this index is applied
    bool has_short_reply = false;  // see kv::RequestInfo
    std::size_t offset = 0;        // start of the encoded request in buffer()
    std::size_t size = 0;
    bool is_brief = false;  // a read that fails after Options::election_wait, whatever the cause
    Instant throttled_since = Instant::max();  // set for a write that waited to be parsed
  };

  // To add a request, call begin(), append to buffer() with kv::encode_request(), and then call
  // commit() or cancel(). begin() reserves space for the leader's timestamp.
  Bytes& begin();
  void commit(std::uint64_t id, std::uint64_t connection, Mode mode, Index min_index = {},
              bool has_short_reply = false);
  void cancel();
  // Inserts bytes before the request that begin() has started.
  void prepend(BytesView bytes) { buffer_.insert(request_offset_, bytes); }
  // Requires: the last request is a read.
  void mark_last_brief() { items_.back().is_brief = true; }
  // Requires: the last request is a write.
  void mark_last_throttled(Instant since) { items_.back().throttled_since = since; }
  // Requires: the batch has at least two requests.
  void swap_last_two() { std::swap(items_.back(), items_[items_.size() - 2]); }

  [[nodiscard]] Bytes& buffer() { return buffer_; }
  // The number of bytes appended since begin().
  [[nodiscard]] std::size_t request_bytes() const { return buffer_.size() - request_offset_; }
  [[nodiscard]] const std::vector<Item>& items() const { return items_; }
  [[nodiscard]] bool empty() const { return items_.empty(); }
  [[nodiscard]] Bytes take_buffer();
  void clear();

 private:
  Bytes buffer_;
  std::vector<Item> items_;
  std::size_t request_offset_ = 0;
};

}  // namespace kvcluster::replica
