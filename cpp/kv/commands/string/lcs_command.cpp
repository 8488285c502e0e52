// LCS: the longest common subsequence of two strings.
#include <algorithm>
#include <vector>

#include "kv/collection/string_value.hpp"
#include "kv/commands/command_table.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

constexpr std::uint8_t kLcsLength = 0x01;
constexpr std::uint8_t kLcsIndexes = 0x02;
constexpr std::uint8_t kLcsMatchLengths = 0x04;

// A part of the subsequence that is contiguous in both strings.
struct CommonPart {
  std::size_t offset_a;
  std::size_t offset_b;
  std::size_t length;
};

// Returns the parts in reverse order. Breaks ties between subsequences in the same way as Redis.
std::vector<CommonPart> common_parts(BytesView a, BytesView b, Meter& meter) {
  const std::size_t table_size = (a.size() + 1) * (b.size() + 1);
  meter.charge(table_size * sizeof(std::uint32_t));
  std::vector<std::uint32_t> table;
  table.reserve(table_size);
  table.resize(b.size() + 1);
  // LCS length of the first i bytes of `a` and the first j bytes of `b`.
  const auto lcs_length = [&](std::size_t i, std::size_t j) -> std::uint32_t& {
    return table[i * (b.size() + 1) + j];
  };
  for (std::size_t i = 0; i < a.size(); ++i) {
    meter.tick_bytes(b.size() * sizeof(std::uint32_t));
    table.resize(table.size() + b.size() + 1);
    for (std::size_t j = 0; j < b.size(); ++j) {
      const std::uint32_t diagonal = lcs_length(i, j) + (a[i] == b[j] ? 1U : 0U);
      lcs_length(i + 1, j + 1) = std::max({diagonal, lcs_length(i, j + 1), lcs_length(i + 1, j)});
    }
  }
  std::vector<CommonPart> parts;
  for (std::size_t i = a.size(), j = b.size(); i > 0 && j > 0;) {
    std::size_t length = 0;
    for (; i > 0 && j > 0 && a[i - 1] == b[j - 1]; --i, --j) ++length;
    if (length > 0) {
      parts.push_back({i, j, length});
    } else if (lcs_length(i - 1, j) > lcs_length(i, j - 1)) {
      --i;
    } else {
      --j;
    }
  }
  return parts;
}

Reply common_parts_reply(const std::vector<CommonPart>& parts, const Request& request) {
  std::vector<Reply> matches;
  for (const CommonPart& part : parts) {
    const auto length = static_cast<std::int64_t>(part.length);
    if (length < request.numbers[0]) continue;
    std::vector<Reply> match;
    for (const std::size_t offset : {part.offset_a, part.offset_b}) {
      const auto first = static_cast<std::int64_t>(offset);
      match.push_back(Reply::array({Reply::integer(first), Reply::integer(first + length - 1)}));
    }
    if (request.has(kLcsMatchLengths)) match.push_back(Reply::integer(length));
    matches.push_back(Reply::array(std::move(match)));
  }
  return Reply::array(std::move(matches));
}

Reply lcs(const ReadContext& context, const Request& request) {
  const KeyLookup first = context.find(request.args[0]);
  const KeyLookup second = context.find(request.args[1]);
  if (is_wrong_type(first) || is_wrong_type(second)) {
    return Reply::error("ERR The specified keys must contain string values");
  }
  const Bytes a = StringValue(context.keyspace, first).read();
  const Bytes b = StringValue(context.keyspace, second).read();
  const std::vector<CommonPart> parts = common_parts(a, b, context.meter());
  Bytes common;
  for (auto part = parts.rbegin(); part != parts.rend(); ++part)
    common.append(a, part->offset_a, part->length);
  if (request.has(kLcsLength)) return Reply::integer(std::ssize(common));
  if (!request.has(kLcsIndexes)) return Reply::bulk(common);
  return Reply::map({{Reply::bulk("matches"), common_parts_reply(parts, request)},
                     {Reply::bulk("len"), Reply::integer(std::ssize(common))}});
}

Status parse_lcs(Call& call, Request& request) {
  request.args = {call.args[1], call.args[2]};
  for (Arguments args = call.args.subspan(3); !args.empty();) {
    if (take_option(args, "LEN")) {
      request.flags |= kLcsLength;
    } else if (take_option(args, "IDX")) {
      request.flags |= kLcsIndexes;
    } else if (take_option(args, "WITHMATCHLEN")) {
      request.flags |= kLcsMatchLengths;
    } else if (const auto min_length = take_option(args, "MINMATCHLEN", 1)) {
      KV_TRY(parse_numbers(*min_length, request));
    } else {
      return syntax_error();
    }
  }
  if (request.has(kLcsLength) && request.has(kLcsIndexes)) {
    return invalid_argument("ERR If you want both the length and indexes, please just use IDX.");
  }
  return {};
}

}  // namespace

constexpr CommandFamily kLcsCommands = {
    // number: minimum match length
    {{.code = Operation{154},
      .read = lcs,
      .args = kTwoKeys,
      .number_count = 1,
      .allowed_flags = kLcsLength | kLcsIndexes | kLcsMatchLengths},
     {{"lcs", "key key [LEN|IDX] [MINMATCHLEN length] [WITHMATCHLEN]", kReadonly, "string",
       "Returns the longest common subsequence of two strings.", parse_lcs}}},
};

}  // namespace kvcluster::kv
