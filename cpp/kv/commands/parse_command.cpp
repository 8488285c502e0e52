#include "kv/commands/parse_command.hpp"

namespace kvcluster::kv {

Status parse_as_given(Call& call, Request& request) {
  request.args.assign(call.args.begin() + 1, call.args.end());
  return {};
}

Status parse_numbers(Arguments texts, Request& request) {
  for (std::size_t i = 0; i < texts.size(); ++i) {
    const auto number = parse_number(texts[i]);
    if (!number) return std::unexpected(number.error());
    request.numbers[i] = *number;
  }
  return {};
}

}  // namespace kvcluster::kv
