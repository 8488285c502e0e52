// When a node gives up its log and its state, because they are damaged or differ from the
// majority's, and when it has regained them from its peers. It keeps its term and vote, and what it
// has acknowledged binds it until it holds that again.
//
// Pure: run by the server and by the simulator.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/result.hpp"
#include "replica/replica.hpp"
#include "storage/repair_mark.hpp"

namespace kvcluster::node {

class Repair {
 public:
  explicit Repair(NodeId self) : self_(self) {}

  // While log and state are being replaced.
  [[nodiscard]] const std::optional<storage::RepairMark>& mark() const { return mark_; }
  // As the storage has it that was just opened.
  void opened(std::optional<storage::RepairMark> mark) {
    mark_ = std::move(mark);
    reopen_ = false;
  }

  // Log and state are to be given up as soon as nothing is being written.
  void want(std::string cause);
  [[nodiscard]] bool wanted() const { return cause_.has_value(); }
  // The log is given nothing more, and all that stands on the data directory is opened anew as soon
  // as nothing is being written.
  [[nodiscard]] bool due() const { return wanted() || reopen_; }

  // Nothing is being written: gives the mark that is to be durable before the storage is opened
  // anew; nullopt: no other one. Errors: kCorruption: nobody could repair this node, or it was
  // wrong again after it was repaired; it ends.
  [[nodiscard]] Result<std::optional<storage::RepairMark>> begin(const replica::Replica& replica);
  // The same for what is found wrong before there is a replica.
  [[nodiscard]] Result<storage::RepairMark> give_up(storage::RepairMark mark, std::string cause);

  enum class Step : std::uint8_t {
    kNone,             // nothing to do now
    kNeedsCheckpoint,  // the new state is whole, and not in a checkpoint yet
    kRegained,  // from now on a restart finds nothing of the old: remove the mark, then ended()
  };
  // Now and then. `checkpoint`: where the durable one stands; 0: there is none.
  [[nodiscard]] Step review(const replica::Replica& replica, Index checkpoint);
  void ended();

 private:
  NodeId self_;
  std::optional<storage::RepairMark> mark_;
  std::optional<std::string> cause_;
  bool reopen_ = false;
  int begun_ = 0;  // since the start
};

}  // namespace kvcluster::node
