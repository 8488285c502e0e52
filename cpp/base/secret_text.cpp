#include "base/secret_text.hpp"

#include <algorithm>
#include <array>

namespace kvcluster {

Result<std::vector<BytesView>> parse_secrets(BytesView text) {
  // The last three come with text that is pasted from a web page or typed with an input method.
  constexpr auto kSpaces =
      std::to_array<BytesView>({" ", "\t", "\v", "\f", "\u00a0", "\u200b", "\u3000"});
  const auto invalid = [](const char* reason) { return fail(ErrorCode::kInvalidArgument, reason); };
  if (text.contains('\0'))
    return invalid("the file has a NUL byte, as UTF-16 text does. Save it as UTF-8");
  std::vector<BytesView> lines;
  do {
    const std::size_t end = text.find_first_of("\r\n");
    const BytesView line = without_bom(text.substr(0, end));  // a rotation swaps the lines
    text.remove_prefix(std::min(text.find_first_not_of("\r\n", end), text.size()));
    if (line.empty()) return invalid("the first line is empty, but must contain the secret");
    const auto is_at_edge = [line](BytesView s) {
      return line.starts_with(s) || line.ends_with(s);
    };
    if (std::ranges::any_of(kSpaces, is_at_edge))
      return invalid("a line starts or ends with whitespace. Remove the whitespace");
    if (lines.size() == 2)
      return invalid("the file has a third line. Keep only the secret, or two during a rotation");
    lines.push_back(line);
  } while (!text.empty());
  if (lines.size() == 1) return lines;
  if (lines[0].starts_with('#') || lines[1].starts_with('#'))
    return invalid("a line starts with '#', but both lines would be secrets. Remove the comment");
  if (std::ranges::any_of(kSpaces, [&lines](BytesView s) { return lines[1].contains(s); }))
    return invalid("the second line has a space, but both lines would be secrets. Remove the note");
  return lines;
}

}  // namespace kvcluster
