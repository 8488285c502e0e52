// The format of a file with a password or a peer secret. python/kvcluster/cli/password_file.py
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

// Returns the one secret in `text`, or the two of a rotation, as views into it. Every line would be
// a valid credential, so anything that resembles a comment or a note is refused.
// Errors: kInvalidArgument, which never quotes the text.
[[nodiscard]] Result<std::vector<BytesView>> parse_secrets(BytesView text);

}  // namespace kvcluster
