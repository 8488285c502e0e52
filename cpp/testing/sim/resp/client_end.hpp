// The client's end of a simulated connection, which leads to a node or to a proxy.
#pragma once

#include "base/bytes.hpp"

namespace kvcluster::sim {

class ClientEnd {
 public:
  virtual ~ClientEnd() = default;

  // Returns true if the bytes will arrive in one piece.
  virtual bool write(BytesView bytes) = 0;
  // Closes or resets the connection, after all that was written.
  virtual void hang_up() = 0;
  [[nodiscard]] virtual Bytes& received() = 0;
  // Returns true if nothing more will be received.
  [[nodiscard]] virtual bool has_ended() const = 0;
};

}  // namespace kvcluster::sim
