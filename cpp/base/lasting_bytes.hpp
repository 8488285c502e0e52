// Byte strings that are kept for long, as those of the log are.
#pragma once

#include "base/bytes.hpp"

namespace kvcluster {

// Bytes(bytes). Its memory is mostly fresh from the system, which gives many pages in one call in
// two thirds of the time that their faults take.
[[nodiscard]] Bytes lasting_copy(BytesView bytes);

}  // namespace kvcluster
