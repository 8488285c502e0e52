// Sends RDB exports to the clients that have requested them with SYNC, and then disconnects them.
//
// The size is not known in advance, so the transfer has the format of Redis's diskless replication:
// "$EOF:<delimiter>\r\n", the file, and the delimiter again.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <map>

#include "frontend/clients/connected_client.hpp"

namespace kvcluster::frontend {

class RdbTransfers {
 public:
  RdbTransfers(ClientHost& host, NodeView& view, LimitHits& limit_hits)
      : host_(host), view_(view), limit_hits_(limit_hits) {}

  // Idempotent. Requires: the client's RdbRequest has an export.
  void add(std::uint64_t connection) { transfers_.try_emplace(connection); }
  // Must also be called periodically, to detect clients that do not read.
  void poll(Instant now);
  [[nodiscard]] Instant next_poll() const;

 private:
  struct Transfer {
    Bytes delimiter;  // empty until the first chunk is sent
    std::uint64_t written_bytes = 0;
    Instant last_progress;
  };

  // Returns true if the transfer has ended.
  [[nodiscard]] bool advance(ConnectedClient& client, Transfer& transfer, Instant now);
  [[nodiscard]] bool has_timed_out(const ConnectedClient& client, Transfer& transfer, Instant now);
  void finish(ConnectedClient& client, kv::Reply reply);

  ClientHost& host_;
  NodeView& view_;
  LimitHits& limit_hits_;
  std::map<std::uint64_t, Transfer> transfers_;  // by connection
};

}  // namespace kvcluster::frontend
