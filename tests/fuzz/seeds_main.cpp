// Generates the seed corpus for the fuzz targets using the real encoders. Usage: fuzz_seeds
// DIRECTORY
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <string>
#include <vector>

#include "base/random.hpp"
#include "kv/codec/request_format.hpp"
#include "kv/commands/encode_request.hpp"
#include "kv/state/proxy_epochs.hpp"
#include "storage/snapshot/snapshot_format.hpp"
#include "wire/link.hpp"
#include "wire/peer_frame.hpp"
#include "wire/peer_hello.hpp"
#include "wire/probe_report.hpp"
#include "wire/random_peer_message.hpp"
#include "wire/resp_encoder.hpp"
#include "wire/stream_protocol.hpp"

namespace kvcluster {
namespace {

class SeedWriter {
 public:
  explicit SeedWriter(std::filesystem::path root) : root_(std::move(root)) {}

  // Writes one seed file. `prefix` holds the control bytes that the target reads before `payload`.
  void put(const std::string& target, BytesView prefix, BytesView payload) {
    const auto directory = root_ / target;
    std::filesystem::create_directories(directory);
    std::ofstream file(directory / ("seed-" + std::to_string(++count_)), std::ios::binary);
    file << prefix << payload;
    ok_ = ok_ && file.good();
  }

  [[nodiscard]] bool ok() const { return ok_; }

 private:
  std::filesystem::path root_;
  int count_ = 0;
  bool ok_ = true;
};

Bytes random_bytes(Random& random, std::size_t size) {
  Bytes bytes(size, '\0');
  for (char& byte : bytes) byte = static_cast<char>(random.below(256));
  return bytes;
}

void add_peer_frame_seeds(SeedWriter& seeds) {
  wire::RandomPeerMessage messages(1);
  for (std::uint64_t kind = 0; kind < wire::kMessageKinds; ++kind) {
    wire::PeerFrameBuilder builder;
    if (builder.add(messages.of_kind(kind)) != wire::PeerFrameBuilder::AddResult::kAdded) continue;
    seeds.put("peer_frame", BytesView("\0", 1), builder.finish().substr(wire::kFrameHeaderBytes));
  }
  Bytes handshake;
  wire::encode(messages.hello(), handshake);
  seeds.put("peer_frame", "\1", handshake);
  handshake.clear();
  wire::encode(wire::Refusal{wire::RefusalCode::kTryAgain, "not now"}, handshake);
  seeds.put("peer_frame", "\1", handshake);
}

// Client requests. The `resp` target reads two control bytes and `frontend` reads three.
void add_command_seeds(SeedWriter& seeds) {
  Bytes resp;
  wire::encode_command(std::vector<BytesView>{"SET", "a", "1", "PX", "100"}, resp);
  wire::encode_command(std::vector<BytesView>{"MULTI"}, resp);
  wire::encode_command(std::vector<BytesView>{"GET", "a"}, resp);
  wire::encode_command(std::vector<BytesView>{"EXEC"}, resp);
  wire::encode_command(std::vector<BytesView>{"XADD", "s", "MAXLEN", "2", "*", "f", "v"}, resp);
  wire::encode_command(std::vector<BytesView>{"XREAD", "BLOCK", "1", "STREAMS", "s", "0"}, resp);
  wire::encode_command(std::vector<BytesView>{"XREAD", "BLOCK", "1", "STREAMS", "s", "$"}, resp);
  seeds.put("resp", "\2\7", resp);
  seeds.put("frontend", BytesView("\0\7\xFF", 3), resp);
  seeds.put("http", "", "GET /health/ready HTTP/1.1\r\nHost: localhost\r\n\r\n");
}

// One step of the targets `moves`, `proxy` and `command`: a choice, and a string.
Bytes step(char choice, BytesView text = {}) {
  return Bytes{choice, static_cast<char>(text.size())}.append(text);
}

void add_stream_seeds(SeedWriter& seeds) {
  const Bytes receive = step(1);
  const Bytes move = step(2);
  const Bytes login = step(0, "AUTH 6ad1f08e-2c0b-44b1-9e05-0d6c15b7e7f3\n");
  for (const char* const commands :
       {"HELLO 3 SETNAME n\nSELECT 1\nWATCH k\nMULTI\nINCR k\n",
        "CLIENT REPLY SKIP\nSET k v PX 9\nGET k\nKV.ONCE c 1 DEL k\nRESET\n",
        "RPUSH q a\nBLPOP q 1\nXREAD BLOCK 1 STREAMS s $\nCLIENT KILL ID 9\nSUBSCRIBE c\n"}) {
    const Bytes steps = step(0, commands) + move + receive + step(0, "EXEC\nINCR k\n") + move;
    seeds.put("moves", BytesView("\0", 1), steps + receive);
    seeds.put("moves", "\1", login + receive + steps + move + receive);
  }
  // The cluster's ID is zero.
  wire::StreamHello hello{Bytes(kv::kProxyIdBytes, 'p'), Bytes(32, '0'), 2, 1, true};
  hello.place = {0, 6, Index(1), false, false, "\1\1"};
  hello.sent = 40;
  Bytes forged;
  wire::encode_command(std::vector<BytesView>{wire::kStreamCommand, encode(hello)}, forged);
  seeds.put("frontend", BytesView("\0\7\xFF", 3), forged + "PING\n");
  forged += "WATCH k\nKV.STREAM \"\\x01\\x02\\x00\"\nKV.STREAM\nMULTI\nINCR k\nEXEC\nBLPOP q 1\n";
  for (const BytesView flag : {"\2", "\1"}) seeds.put("moves", flag, step(3, forged));

  Bytes frames;
  wire::encode({.output_bytes = 5, .place = {2, 4, Index(3)}, .state = "SELECT 1\n"}, frames);
  frames += "+OK\r\n";
  wire::encode({.kind = wire::FrameKind::kMove, .place = {2, 4, Index{}}}, frames);
  wire::encode({.place = {8, 8, Index(4), false, true, "\1\1"}, .is_waiting = true}, frames);
  seeds.put("proxy", "\1\3", frames);
  Bytes messages;
  using enum wire::LinkMessage;
  for (const auto kind : {kOpen, kWindow, kEchoRequest, kEcho, kBusy, kEnd, kReset, kData})
    wire::encode(kind, 2, frames.size(), messages);
  seeds.put("link", "\3", messages + frames);
  const Bytes report = encode(
      wire::ProbeReport{.problem = "no leader", .offer = wire::StreamOffer{"ab", 7, Index(9)}});
  Bytes header;
  wire::encode(kReport, 0, report.size(), header);
  seeds.put("proxy", "\2", header + report);
}

void add_tag_seeds(SeedWriter& seeds) {
  const Bytes proxy(kv::kProxyIdBytes, 'p');
  Bytes fence;
  kv::encode_proxy_fence(proxy, 1, fence);
  for (const std::vector<BytesView>& words : {std::vector<BytesView>{"SET", "k", "v", "PX", "9"},
                                              {"KV.ONCE", "c", "1", "INCR", "k"},
                                              {"EVAL", "return 1", "0"}}) {
    Bytes request;
    kv::encode(kv::StreamTag{proxy, 1, 2, 3, false, "u"}, request);
    if (!kv::encode_request(words, {}, request)) continue;
    seeds.put("command", "", step(0, request) + step(0, fence) + step(0, request));
  }
}

void add_reply_seeds(SeedWriter& seeds) {
  using kv::Reply;
  const Reply all_types = Reply::array(
      {Reply::nil(), Reply::ok(), Reply::error("ERR no"), Reply::integer(-7), Reply{true},
       Reply{1.5}, Reply::bulk("bulk"), Reply::map({{Reply::bulk("k"), Reply::array({})}}),
       Reply::map_of_pairs({{Reply::bulk("k"), Reply::array({})}})});
  for (const auto version : {wire::RespVersion::kResp2, wire::RespVersion::kResp3}) {
    Bytes resp;
    wire::encode_reply(all_types, version, resp);
    seeds.put("reply", "\1\3", resp);
  }
  Bytes binary;
  kv::encode(all_types, binary);
  seeds.put("reply", "\1\3", binary);
}

void add_snapshot_seeds(SeedWriter& seeds) {
  storage::CheckpointMeta meta;
  meta.applied = {Term(2), Index(30)};
  meta.configuration.members = {{NodeId(1), raft::MemberRole::kVoter, {7}, "127.0.0.1:9001"}};
  for (int records = 0; records < 3; ++records) {
    Bytes stream;
    storage::encode_snapshot_header({1, 2}, meta, stream);
    for (int i = 0; i < records; ++i) {
      storage::encode_snapshot_record({kv::Space::kData, Bytes(1, static_cast<char>('a' + i)), "v"},
                                      stream);
      seeds.put("snapshot", BytesView("\0\1", 2), stream);
    }
    storage::encode_snapshot_record({kv::Space::kSession, "client", "kept"}, stream);
    seeds.put("snapshot", BytesView("\0\7", 2), stream);
  }
}

// Random seeds for the targets that interpret their input as a sequence of choices.
void add_random_seeds(SeedWriter& seeds) {
  Random random(1);
  for (const char* const target : {"wal", "wal_damage", "command", "restore", "rdb_file"}) {
    for (std::size_t size = 16; size <= 1024; size *= 2) {
      seeds.put(target, "", random_bytes(random, size));
    }
  }
}

}  // namespace
}  // namespace kvcluster

int main(int argc, char** argv) {
  if (argc != 2) {
    std::fputs("usage: fuzz_seeds DIRECTORY\n", stderr);
    return 2;
  }
  kvcluster::SeedWriter seeds(argv[1]);
  kvcluster::add_peer_frame_seeds(seeds);
  kvcluster::add_command_seeds(seeds);
  kvcluster::add_stream_seeds(seeds);
  kvcluster::add_tag_seeds(seeds);
  kvcluster::add_reply_seeds(seeds);
  kvcluster::add_snapshot_seeds(seeds);
  kvcluster::add_random_seeds(seeds);
  return seeds.ok() ? 0 : 1;
}
