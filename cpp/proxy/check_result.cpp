#include "proxy/check_result.hpp"

#include <algorithm>

namespace kvcluster::proxy {

std::string printable_line(BytesView text) {
  constexpr std::size_t kMaxBytes = 400;
  std::string line(text.substr(0, std::min(text.find_first_of("\r\n"), kMaxBytes)));
  std::ranges::replace_if(line, [](char c) { return c < ' ' || c > '~'; }, '?');
  return line;
}

}  // namespace kvcluster::proxy
