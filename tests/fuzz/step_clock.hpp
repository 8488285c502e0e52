// A clock that advances whenever it is read, so that an endless script ends quickly and repeatably.
#pragma once

#include <chrono>

#include "kv/meter.hpp"

namespace kvcluster::fuzz {

class StepClock final : public kv::Progress {
 public:
  Instant report_progress() override { return now_ += std::chrono::milliseconds(1); }

 private:
  Instant now_{};
};

}  // namespace kvcluster::fuzz
