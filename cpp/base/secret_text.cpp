#include "base/secret_text.hpp"

#include <algorithm>
#include <array>

namespace kvcluster {
namespace {

// The last three come with text that is pasted from a web page or typed with an input method.
constexpr auto kSpaces =
    std::to_array<BytesView>({" ", "\t", "\v", "\f", "\u00a0", "\u200b", "\u3000"});

BytesView without_leading_spaces(BytesView text) {
  while (true) {
    const auto* const space =
        std::ranges::find_if(kSpaces, [text](BytesView each) { return text.starts_with(each); });
    if (space == kSpaces.end()) return text;
    text.remove_prefix(space->size());
  }
}

}  // namespace

Result<std::vector<BytesView>> parse_secrets(BytesView text) {
  constexpr BytesView kPrefix = "also:";
  const auto invalid = [](const char* reason) { return fail(ErrorCode::kInvalidArgument, reason); };
  if (text.contains('\0'))
    return invalid("the file has a NUL byte, as UTF-16 text does. Save it as UTF-8");
  std::vector<BytesView> secrets;
  do {
    BytesView line = text.substr(0, text.find_first_of("\r\n"));
    text.remove_prefix(std::min(line.size() + 1, text.size()));
    line = without_bom(line);
    if (without_leading_spaces(line).empty()) {
      if (secrets.empty()) return invalid("the first line is empty, but must contain the secret");
      continue;
    }
    if (secrets.size() == 2)
      return invalid("there is a third line. Keep each secret on one line, and remove any notes");
    if (secrets.empty() && line.starts_with(kPrefix))
      return invalid(
          "the first line starts with 'also:', the prefix of a second secret. Remove the prefix");
    if (!secrets.empty()) {
      if (!line.starts_with(kPrefix)) {
        return invalid(
            "there is a second line, as after a label or in wrapped output. Keep only the line "
            "that is the secret. For a rotation, start the second line with 'also:'");
      }
      line = without_bom(line.substr(kPrefix.size()));
      if (line.empty()) return invalid("no secret follows 'also:'. Add it, or remove the line");
    }
    const auto is_at_edge = [line](BytesView space) {
      return line.starts_with(space) || line.ends_with(space);
    };
    if (std::ranges::any_of(kSpaces, is_at_edge))
      return invalid("a secret starts or ends with whitespace. Remove the whitespace");
    secrets.push_back(line);
  } while (!text.empty());
  return secrets;
}

}  // namespace kvcluster
