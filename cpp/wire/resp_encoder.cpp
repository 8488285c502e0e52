#include "wire/resp_encoder.hpp"

#include <array>
#include <charconv>
#include <variant>

#include "kv/collection/score.hpp"

namespace kvcluster::wire {
namespace {

void append_header(char type, std::int64_t number, Bytes& out) {
  std::array<char, 24> raw{};
  raw[0] = type;
  // 20 characters hold any 64-bit number.
  char* end = std::to_chars(raw.data() + 1, raw.data() + raw.size() - 2, number).ptr;
  *end++ = '\r';
  *end++ = '\n';
  out.append(raw.data(), static_cast<std::size_t>(end - raw.data()));
}

void append_header(char type, std::size_t count, Bytes& out) {
  append_header(type, static_cast<std::int64_t>(count), out);
}

void append_line(char type, BytesView text, Bytes& out) {
  out.push_back(type);
  for (const char c : text) out.push_back(c == '\r' || c == '\n' ? ' ' : c);
  out.append("\r\n");
}

class ReplyWriter {
 public:
  ReplyWriter(RespVersion version, Bytes& out) : version_(version), out_(out) {}

  void operator()(const kv::Nil& nil) const {
    if (nil.is_array && version_ == RespVersion::kResp2) {
      out_.append("*-1\r\n");
    } else {
      encode_nil(version_, out_);
    }
  }
  void operator()(const kv::SimpleString& simple) const { encode_simple(simple.text, out_); }
  void operator()(const kv::ErrorReply& error) const { encode_error(error.text, out_); }
  void operator()(std::int64_t number) const { encode_integer(number, out_); }
  void operator()(bool value) const {
    if (version_ == RespVersion::kResp2) return encode_integer(value ? 1 : 0, out_);
    out_.append(value ? "#t\r\n" : "#f\r\n");
  }
  void operator()(double number) const {
    if (version_ == RespVersion::kResp2) return encode_bulk(kv::format_score(number), out_);
    append_line(',', kv::format_score(number), out_);
  }
  void operator()(const kv::DecimalNumber& number) const {
    if (version_ == RespVersion::kResp2) return encode_bulk(number.text, out_);
    append_line(',', number.text, out_);
  }
  void operator()(const kv::BulkString& bulk) const { encode_bulk(bulk.bytes, out_); }
  void operator()(const kv::Array& array) const {
    const bool is_plain = version_ == RespVersion::kResp2 || array.kind == kv::Array::Kind::kPlain;
    const bool in_pairs = !is_plain && array.kind == kv::Array::Kind::kPairs;
    append_header(is_plain || in_pairs ? '*' : '~', array.items.size() / (in_pairs ? 2 : 1), out_);
    for (std::size_t i = 0; i < array.items.size(); ++i) {
      if (in_pairs && i % 2 == 0) encode_array_header(2, out_);
      std::visit(*this, array.items[i].value);
    }
  }
  void operator()(const kv::Map& map) const {
    const bool in_pairs = map.as_pairs && version_ == RespVersion::kResp2;
    if (in_pairs) {
      encode_array_header(map.items.size(), out_);
    } else {
      encode_map_header(map.items.size(), version_, out_);
    }
    for (const auto& [key, value] : map.items) {
      if (in_pairs) encode_array_header(2, out_);
      std::visit(*this, key.value);
      std::visit(*this, value.value);
    }
  }

 private:
  RespVersion version_;
  Bytes& out_;
};

}  // namespace

void encode_nil(RespVersion version, Bytes& out) {
  out.append(version == RespVersion::kResp2 ? "$-1\r\n" : "_\r\n");
}

void encode_integer(std::int64_t number, Bytes& out) { append_header(':', number, out); }

void encode_bulk(BytesView bytes, Bytes& out) {
  append_header('$', bytes.size(), out);
  // Otherwise the final two bytes would reallocate and copy a large value.
  if (out.capacity() - out.size() < bytes.size() + 2) out.reserve(out.size() + bytes.size() + 2);
  out.append(bytes);
  out.append("\r\n");
}

void encode_simple(BytesView text, Bytes& out) { append_line('+', text, out); }

void encode_error(BytesView text, Bytes& out) { append_line('-', text, out); }

void encode_array_header(std::size_t count, Bytes& out) { append_header('*', count, out); }

void encode_map_header(std::size_t count, RespVersion version, Bytes& out) {
  if (version == RespVersion::kResp2) return append_header('*', 2 * count, out);
  append_header('%', count, out);
}

void encode_push_header(std::size_t count, Bytes& out) { append_header('>', count, out); }

void encode_reply(const kv::Reply& reply, RespVersion version, Bytes& out) {
  // Most replies are +OK.
  if (const auto* simple = std::get_if<kv::SimpleString>(&reply.value);
      simple != nullptr && simple->text == "OK") {
    return encode_ok(out);
  }
  std::visit(ReplyWriter(version, out), reply.value);
}

void encode_command(std::span<const BytesView> args, Bytes& out) {
  encode_array_header(args.size(), out);
  for (const BytesView arg : args) encode_bulk(arg, out);
}

}  // namespace kvcluster::wire
