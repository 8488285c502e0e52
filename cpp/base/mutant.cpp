// This object file must define nothing else, so that the linker omits it from kv_sim_mutants.
#include "base/mutant.hpp"

namespace kvcluster {

bool mutated(Mutant) noexcept { return false; }

}  // namespace kvcluster
