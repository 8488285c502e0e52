#include "kv/codec/request_format.hpp"

#include <algorithm>

#include "base/codec.hpp"
#include "kv/codec/operation_spec.hpp"

namespace kvcluster::kv {
namespace {

constexpr std::uint64_t zigzag(std::int64_t number) {
  return (static_cast<std::uint64_t>(number) << 1U) ^ static_cast<std::uint64_t>(number >> 63U);
}

constexpr std::int64_t unzigzag(std::uint64_t coded) {
  return static_cast<std::int64_t>((coded >> 1U) ^ (0 - (coded & 1U)));
}

std::uint64_t read_canonical_varint(Decoder& in) {
  const std::size_t before = in.remaining();
  const std::uint64_t value = in.varint();
  if (!in.ok()) return 0;
  const std::size_t used = before - in.remaining();
  if (used > 1 && (value >> (7 * (used - 1))) == 0) in.mark_bad();
  return value;
}

BytesView read_length_prefixed(Decoder& in) { return in.raw(read_canonical_varint(in)); }

constexpr std::uint8_t kDatabaseTag = 0xF0;  // greater than every Operation value

constexpr char kUserTag = '\xEF';
constexpr char kAclCheckTag = '\xEE';
constexpr char kStreamTag = '\xED';
constexpr char kPastTag = '\xEC';
static_assert(static_cast<std::uint8_t>(kPastTag) > std::to_underlying(Operation::kMax));

void put_user(BytesView user, Bytes& out) {
  if (user.empty()) return;
  out.push_back(kUserTag);
  Encoder(out).bytes(user);
}

// Consumes the optional user prefix and returns the user name.
BytesView take_user(BytesView& encoded) {
  if (!encoded.starts_with(kUserTag)) return {};
  Decoder in(encoded.substr(1));
  const BytesView user = read_length_prefixed(in);
  if (in.ok() && !user.empty()) encoded = in.raw(in.remaining());
  return user;
}

// Consumes the optional database prefix and returns the database.
Database take_database(BytesView& encoded) {
  const auto first = static_cast<std::uint8_t>(encoded.empty() ? 0 : encoded.front());
  if (first <= kDatabaseTag) return 0;
  encoded.remove_prefix(1);
  return static_cast<Database>(first - kDatabaseTag);
}

bool has_complete_pairs(KeyPositions keys, const Request& request) {
  return keys != KeyPositions::kEveryOther || request.args.size() % 2 == 0;
}

bool is_import_with_lua(const Request& request) {
  return request.operation == Operation::kImportApply &&
         std::ranges::any_of(import_writes(request), [](BytesView write) {
           return find_operation(peek_operation(write).value())->runs_lua;
         });
}

std::unexpected<Error> malformed() {
  return fail(ErrorCode::kCorruption, "malformed or unsupported request encoding");
}

}  // namespace

RequestInfo info_of(const Request& request) {
  const OperationSpec& operation = *find_operation(request.operation);
  const bool has_key = operation.args.keys != KeyPositions::kNone;
  return {.is_write = operation.write != nullptr,
          .key = has_key ? request.args.front() : BytesView(),
          .has_short_reply = operation.write_path(request) == WritePath::kDirect,
          .is_scripting = operation.runs_lua || is_import_with_lua(request),
          .level = operation.level == nullptr ? kFirstLevel : operation.level(request)};
}

void encode(const Request& request, Bytes& out) {
  put_user(request.user, out);
  const OperationSpec& operation = *find_operation(request.operation);
  const std::size_t numbers = operation.number_count;
  std::size_t max_bytes = 3 + (numbers + 2) * kMaxVarintBytes;
  for (const BytesView arg : request.args) max_bytes += kMaxVarintBytes + arg.size();
  append_at_most(out, max_bytes, [&](auto encoder) {
    if (request.database != 0) encoder.u8(kDatabaseTag | request.database);
    encoder.u8(static_cast<std::uint8_t>(request.operation));
    encoder.u8(request.flags);
    if (operation.pop_type && request.has(flag::kHasOwner)) encoder.varint(request.owner.value());
    for (std::size_t i = 0; i < numbers; ++i) encoder.varint(zigzag(request.numbers[i]));
    encoder.varint(request.args.size());
    for (const BytesView arg : request.args) encoder.bytes(arg);
  });
}

void encode(const AclCheck& check, Bytes& out) {
  out.push_back(kAclCheckTag);
  Encoder encoder(out);
  encoder.bytes(check.user);
  encoder.varint(2 * check.revision.value() + (check.with_credentials ? 1 : 0));
}

void encode(const StreamTag& tag, Bytes& out) {
  out.push_back(kStreamTag);
  Encoder encoder(out);
  encoder.raw(tag.proxy);
  encoder.varint(tag.epoch);
  encoder.varint(tag.stream);
  encoder.varint(2 * tag.position + (tag.is_blocking ? 1 : 0));
  encoder.bytes(tag.user);
}

void encode(const PastTag& tag, Bytes& out) {
  out.push_back(kPastTag);
  Encoder(out).varint(tag.write.value());
}

std::optional<PastTag> take_past_tag(BytesView& encoded) {
  if (!encoded.starts_with(kPastTag)) return std::nullopt;
  Decoder in(encoded.substr(1));
  const PastTag tag{Index(in.varint())};
  encoded = in.raw(in.remaining());
  return tag;
}

std::optional<StreamTag> take_stream_tag(BytesView& encoded) {
  if (!encoded.starts_with(kStreamTag)) return std::nullopt;
  Decoder in(encoded.substr(1));
  StreamTag tag{in.raw(kProxyIdBytes), read_canonical_varint(in), read_canonical_varint(in)};
  const std::uint64_t number = read_canonical_varint(in);
  tag.position = number / 2;
  tag.is_blocking = number % 2 == 1;
  tag.user = read_length_prefixed(in);
  if (!in.ok() || tag.epoch == 0 || in.remaining() == 0) return std::nullopt;
  encoded = in.raw(in.remaining());
  return tag;
}

std::optional<AclCheck> take_acl_check(BytesView& encoded) {
  if (encoded.starts_with(kStreamTag)) take_stream_tag(encoded);
  if (!encoded.starts_with(kAclCheckTag)) return std::nullopt;
  Decoder in(encoded.substr(1));
  const BytesView user = read_length_prefixed(in);
  const std::uint64_t number = read_canonical_varint(in);
  if (!in.ok()) return std::nullopt;
  encoded = in.raw(in.remaining());
  return AclCheck{user, Index(number / 2), number % 2 == 1};
}

void encode_transaction_header(std::span<const Watched> watched, std::size_t count, Bytes& out) {
  Encoder encoder(out);
  encoder.u8(static_cast<std::uint8_t>(Operation::kTransaction));
  encoder.varint(watched.size());
  for (const Watched& watch : watched) {
    encoder.bytes(watch.key);
    encoder.varint(watch.revision | (std::uint64_t{watch.database} << kWatchedDatabaseShift));
    encoder.varint(watch.field_expiry_ms);
  }
  encoder.varint(count);
}

void encode_once_header(BytesView client, std::uint64_t sequence, Bytes& out, BytesView user) {
  put_user(user, out);
  Encoder encoder(out);
  encoder.u8(static_cast<std::uint8_t>(Operation::kOnce));
  encoder.bytes(client);
  encoder.varint(sequence);
}

Result<Operation> peek_operation(BytesView encoded) {
  take_user(encoded);
  take_database(encoded);
  if (encoded.empty()) return malformed();
  const auto operation = static_cast<Operation>(encoded.front());
  const bool is_wrapper = operation == Operation::kOnce || operation == Operation::kTransaction;
  if (!is_wrapper && find_operation(operation) == nullptr) return malformed();
  return operation;
}

RequestSummary summarize_request(BytesView encoded) {
  take_acl_check(encoded);
  const Operation operation = peek_operation(encoded).value();
  if (operation == Operation::kOnce) return summarize_request(decode_once(encoded).value().request);
  if (operation != Operation::kTransaction) return {operation, take_user(encoded)};
  Decoder in(encoded.substr(1));
  for (std::uint64_t watched = in.varint(); watched > 0; --watched) {
    in.bytes();
    in.varint();
    in.varint();
  }
  return {operation, in.varint() == 0 ? BytesView() : summarize_request(in.bytes()).user};
}

std::optional<std::uint64_t> max_direct_growth(BytesView encoded) {
  // A direct request is logged without a dry run. Each command may rewrite a 32 KiB record, and
  // each argument a 1 KiB page. These bounds limit the request to about 100 MiB of writes.
  constexpr std::size_t kMaxDirectCommands = 1024;
  constexpr std::size_t kMaxDirectArguments = 65'536;
  // Upper bounds on the data that a direct write adds, checked by the command fuzzer. A long key or
  // member is stored up to four times, an argument may create a record or split a page, and
  // SETRANGE may create a 32 KiB record.
  constexpr std::uint64_t kGrowthPerByte = 4;
  constexpr std::uint64_t kGrowthPerArgument = 256;
  constexpr std::uint64_t kGrowthPerRequest = 2U << 10U;
  constexpr std::uint64_t kGrowthOutsideMulti = 32U << 10U;

  take_acl_check(encoded);
  std::uint64_t growth = kGrowthPerRequest + kGrowthPerByte * encoded.size();
  std::size_t arguments = 0;
  const auto path_of = [&arguments](BytesView command) {
    const auto request = decode_request(command);
    // A KV.ONCE inside a transaction may return a saved reply of any size.
    if (!request) return WritePath::kEvaluated;
    arguments += request->args.size();
    return find_operation(request->operation)->write_path(*request);
  };
  const auto path_of_all = [&](std::span<const BytesView> commands) {
    const auto is_direct = [&](BytesView nested) { return path_of(nested) == WritePath::kDirect; };
    return commands.size() <= kMaxDirectCommands && std::ranges::all_of(commands, is_direct)
               ? WritePath::kDirect
               : WritePath::kEvaluated;
  };

  Operation operation = peek_operation(encoded).value();
  const bool is_in_session = operation == Operation::kOnce;
  if (is_in_session) {
    encoded = decode_once(encoded).value().request;
    operation = peek_operation(encoded).value();
    // The session would copy the moved element, which may be long.
    if (operation == Operation::kListMove) return std::nullopt;
  }
  WritePath path = WritePath::kEvaluated;
  if (operation == Operation::kTransaction) {
    const TransactionRequest transaction = decode_transaction(encoded).value();
    arguments = transaction.watched.size();
    path = path_of_all(transaction.requests);
  } else if (operation == Operation::kImportApply) {
    path = path_of_all(import_writes(decode_request(encoded).value()));
  } else {
    path = path_of(encoded);
  }
  if (path == WritePath::kEvaluated || arguments > kMaxDirectArguments) return std::nullopt;
  if (path == WritePath::kExempt && !is_in_session) return 0;
  if (path == WritePath::kDirectOutsideMulti) growth += kGrowthOutsideMulti;
  return growth + kGrowthPerArgument * arguments;
}

BytesView peek_key(BytesView encoded) {
  take_acl_check(encoded);
  take_user(encoded);
  Decoder in(encoded);
  const OperationSpec* operation = find_operation(static_cast<Operation>(in.u8()));
  if (!in.ok() || operation == nullptr || operation->args.keys == KeyPositions::kNone) return {};
  in.u8();  // flags
  for (std::size_t i = 0; i < operation->number_count; ++i) in.varint();
  in.varint();  // argument count
  return in.bytes();
}

namespace {

bool decode_into(BytesView encoded, Request& request) {
  request.user = take_user(encoded);
  request.database = take_database(encoded);
  Decoder in(encoded);
  request.operation = static_cast<Operation>(in.u8());
  const OperationSpec* operation = find_operation(request.operation);
  if (!in.ok() || operation == nullptr) return false;
  request.flags = in.u8();
  if (operation->pop_type && request.has(flag::kHasOwner))
    request.owner = NodeId(read_canonical_varint(in));
  for (std::size_t i = 0; i < operation->number_count; ++i) {
    request.numbers[i] = unzigzag(read_canonical_varint(in));
  }
  const std::uint64_t count = read_canonical_varint(in);
  // Each argument takes at least one byte, so the remaining input bounds the count.
  if (!in.ok() || count > in.remaining() || count < operation->args.min ||
      count > operation->args.max || (request.flags & ~operation->allowed_flags) != 0) {
    return false;
  }
  request.args.resize(count);
  for (BytesView& argument : request.args) argument = read_length_prefixed(in);
  return in.finished() && has_complete_pairs(operation->args.keys, request) &&
         (operation->validate == nullptr || operation->validate(request));
}

}  // namespace

Result<Request> decode_request(BytesView encoded) {
  Result<Request> request;  // Decode in place: moving a Request costs as much as decoding it.
  if (!decode_into(encoded, *request)) request = malformed();
  return request;
}

Result<OnceRequest> decode_once(BytesView encoded) {
  OnceRequest once;
  once.user = take_user(encoded);
  Decoder in(encoded);
  const auto operation = static_cast<Operation>(in.u8());
  once.client = read_length_prefixed(in);
  once.sequence = read_canonical_varint(in);
  once.request = in.raw(in.remaining());
  if (!in.ok() || operation != Operation::kOnce || once.client.empty() ||
      once.client.size() > kMaxClientBytes || once.sequence == 0 || once.sequence > INT64_MAX ||
      once.request.empty()) {
    return malformed();
  }
  return once;
}

Result<TransactionRequest> decode_transaction(BytesView encoded) {
  Decoder in(encoded);
  const auto operation = static_cast<Operation>(in.u8());
  TransactionRequest transaction;
  const std::uint64_t watched = read_canonical_varint(in);
  for (std::uint64_t i = 0; i < watched && in.ok(); ++i) {
    const BytesView key = read_length_prefixed(in);
    const std::uint64_t revision = read_canonical_varint(in);
    const std::uint64_t database = (revision >> kWatchedDatabaseShift) % kDatabases;
    transaction.watched.push_back({key, revision - (database << kWatchedDatabaseShift),
                                   static_cast<Database>(database), read_canonical_varint(in)});
  }
  const std::uint64_t count = read_canonical_varint(in);
  for (std::uint64_t i = 0; i < count && in.ok(); ++i) {
    transaction.requests.push_back(read_length_prefixed(in));
  }
  if (!in.finished() || operation != Operation::kTransaction) return malformed();
  return transaction;
}

}  // namespace kvcluster::kv
