#include "kv/commands/scripting/function_options.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <optional>

#include "kv/commands/command.hpp"
#include "kv/commands/scripting/stored_libraries.hpp"

namespace kvcluster::kv {
namespace {

// Removes and returns the first word of `line`, and skips the whitespace after it.
BytesView take_metadata(BytesView& line) {
  constexpr BytesView kWhitespace = " \t\r";
  const BytesView word = line.substr(0, line.find_first_of(kWhitespace));
  line.remove_prefix(std::min(line.find_first_not_of(kWhitespace, word.size()), line.size()));
  return word;
}

BytesView strip_quotes(BytesView word) {
  const bool is_quoted =
      word.size() >= 2 && word.front() == word.back() && (word[0] == '"' || word[0] == '\'');
  return is_quoted ? word.substr(1, word.size() - 2) : word;
}

}  // namespace

Result<BytesView> parse_library_name(BytesView source) {
  constexpr BytesView kName = "name=";
  if (!source.starts_with("#!")) return invalid_argument("ERR Missing library metadata");
  if (!source.contains('\n')) return invalid_argument("ERR Invalid library metadata");
  BytesView line = source.substr(0, source.find('\n'));
  const BytesView engine = take_metadata(line).substr(2);
  std::optional<BytesView> name;
  while (!line.empty()) {
    const BytesView word = take_metadata(line);
    if (!equals_ignoring_case(word.substr(0, kName.size()), kName)) {
      return invalid_argument(fmt::format("ERR Invalid metadata value given: {}", word));
    }
    if (name) {
      return invalid_argument("ERR Invalid metadata value, name argument was given multiple times");
    }
    name = strip_quotes(word.substr(kName.size()));
  }
  if (!name) return invalid_argument("ERR Library name was not given");
  if (const auto error = library_name_error(*name)) return invalid_argument(Bytes(*error));
  if (equals_ignoring_case(engine, "lua")) return *name;
  return invalid_argument(fmt::format("ERR Engine '{}' not found", engine));
}

}  // namespace kvcluster::kv
