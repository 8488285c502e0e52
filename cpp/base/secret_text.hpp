// The format of a file with a password or a peer secret. python/kvcluster/text/secret_text.py
// implements the same rules.
#pragma once

#include <vector>

#include "base/bytes.hpp"
#include "base/result.hpp"

namespace kvcluster {

inline constexpr BytesView kByteOrderMark = "\xEF\xBB\xBF";

[[nodiscard]] inline BytesView without_bom(BytesView text) {
  return text.substr(text.starts_with(kByteOrderMark) ? kByteOrderMark.size() : 0);
}

// Returns the secret on the first line of `text`, and that of a second line "also:SECRET", as views
// into `text`. Any other line must be blank.
// Errors: kInvalidArgument, which never quotes the text.
[[nodiscard]] Result<std::vector<BytesView>> parse_secrets(BytesView text);

}  // namespace kvcluster
