#include "node/phase.hpp"

namespace kvcluster::node {

std::string_view to_string(Phase phase) {
  switch (phase) {
    case Phase::kBootstrapping:
      return "bootstrapping";
    case Phase::kServing:
      return "serving";
    case Phase::kRepairing:
      return "repairing";
    case Phase::kFenced:
      return "fenced";
    case Phase::kTransferring:
    case Phase::kDraining:
    case Phase::kStopping:
      return "stopping";
    case Phase::kStopped:
      return "ended";
  }
  return "unknown";
}

}  // namespace kvcluster::node
