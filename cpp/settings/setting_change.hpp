// CONFIG SET of a node's own settings: those whose row says `is_live`.
#pragma once

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "settings/setting_table.hpp"

namespace kvcluster::settings {

// By its own name or by Redis's, in any case. nullptr: no setting of this name can be changed.
[[nodiscard]] const Setting* find_live_setting(BytesView name);

// Under Redis's name a time is in seconds. Requires: find_live_setting(name).
// Errors: kInvalidArgument, with what is wrong with `text`; nothing is changed then.
[[nodiscard]] Status change_setting(NodeOptions& options, BytesView name, BytesView text);

}  // namespace kvcluster::settings
