// Splits the traffic of a client connection into requests and replies, for the fault proxies.
#include <pybind11/stl.h>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "base/integer.hpp"
#include "bindings.hpp"
#include "kv/commands/command_table.hpp"
#include "wire/resp_parser.hpp"

namespace kvcluster::python {
namespace {

namespace py = pybind11;

std::vector<py::bytes> to_words(std::span<const BytesView> views) {
  return {views.begin(), views.end()};
}

// Keeps the bytes of a message until it is complete, so that they can be forwarded unchanged.
class MessageBuffer {
 public:
  void feed(BytesView data) {
    buffer_.erase(0, start_);
    parsed_ -= std::exchange(start_, 0);
    buffer_ += data;
  }
  py::bytes take_rest() {
    parsed_ = buffer_.size();
    return take_parsed();
  }

 protected:
  [[nodiscard]] bool is_empty() const { return start_ == buffer_.size(); }
  [[nodiscard]] BytesView unparsed() const { return BytesView(buffer_).substr(parsed_); }
  void advance(std::size_t size) { parsed_ += size; }
  py::bytes take_parsed() {
    const std::size_t start = std::exchange(start_, parsed_);
    return {BytesView(buffer_).substr(start, parsed_ - start)};
  }

 private:
  Bytes buffer_;
  std::size_t start_ = 0;   // of the current message
  std::size_t parsed_ = 0;  // Invariant: start_ <= parsed_ <= buffer_.size()
};

class RequestReader : public MessageBuffer {
 public:
  std::optional<std::pair<py::bytes, std::vector<py::bytes>>> next() {
    using Parsed = wire::RespParser::Outcome;
    if (is_empty()) return std::nullopt;
    const Parsed outcome = parser_.parse(unparsed());
    if (outcome == Parsed::kError) return {{take_rest(), {}}};
    advance(parser_.consumed());
    if (outcome == Parsed::kNeedMore) return std::nullopt;
    if (outcome == Parsed::kCommand) return {{take_parsed(), to_words(parser_.args())}};
    return {{take_parsed(), {}}};
  }

 private:
  static constexpr std::size_t kMaxBytes = std::size_t{1} << 30U;  // The node has lower limits.
  wire::RespParser parser_{
      {.max_bulk_bytes = kMaxBytes, .max_dropped_bytes = kMaxBytes, .max_query_buffer = kMaxBytes}};
};

// Finds the end of a reply by counting its elements. Decoding them would cost more than the client
// spends on the reply.
class ReplyReader : public MessageBuffer {
 public:
  std::optional<py::bytes> next() {
    while (missing_ > 0) {
      const BytesView input = unparsed();
      const auto end = static_cast<std::size_t>(std::ranges::find(input, '\n') - input.begin());
      if (end == input.size()) return std::nullopt;
      const char type = input.front();
      const bool is_blob = type == '$' || type == '!' || type == '=';
      const bool is_map = type == '%' || type == '|';
      std::size_t size = end + 1;
      if (is_blob || is_map || type == '*' || type == '~' || type == '>') {
        const std::int64_t count = parse_integer(input.substr(1, end - 2)).value_or(-1);
        const bool has_content = count >= 0 && count <= kMaxCount;  // a null has none
        if (has_content && is_blob) {
          size += static_cast<std::size_t>(count) + 2;
          if (size > input.size()) return std::nullopt;
        } else if (has_content) {  // An attribute precedes the element that it describes.
          missing_ += (is_map ? 2 * count : count) + (type == '|' ? 1 : 0);
        }
      }
      advance(size);
      --missing_;
    }
    missing_ = 1;
    return take_parsed();
  }

 private:
  static constexpr std::int64_t kMaxCount = std::int64_t{1} << 32U;
  std::int64_t missing_ = 1;  // elements of the current reply
};

std::vector<py::bytes> keys_of(const std::vector<BytesView>& words) {
  const kv::DataCommand* const command = words.empty() ? nullptr : kv::find_data_command(words[0]);
  if (command == nullptr || !command->accepts_arity(words.size())) return {};
  return to_words(kv::extract_keys(*command, words));
}

}  // namespace

void register_resp(py::module_& module) {
  py::class_<RequestReader>(module, "RequestReader", "Splits what a client sends into commands.")
      .def(py::init())
      .def("feed", &RequestReader::feed, py::arg("data"), "Appends input.")
      .def("next", &RequestReader::next,
           "Returns the bytes and the words of the next complete command, or None. Empty and "
           "malformed input has no words.");
  py::class_<ReplyReader>(module, "ReplyReader", "Splits what a node sends into replies.")
      .def(py::init())
      .def("feed", &ReplyReader::feed, py::arg("data"), "Appends input.")
      .def("next", &ReplyReader::next, "Returns the next complete reply or push message, or None.")
      .def("take_rest", &ReplyReader::take_rest, "Removes and returns all input.");
  module.def("keys_of", &keys_of, py::arg("words"), "Returns the keys of a data command.");
}

}  // namespace kvcluster::python
