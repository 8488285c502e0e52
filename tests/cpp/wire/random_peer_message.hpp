// Seeded generator of random peer messages of every type.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "base/random.hpp"
#include "replica/peer_message.hpp"

namespace kvcluster::wire {

inline constexpr std::uint64_t kMessageKinds = 28;

class RandomPeerMessage {
 public:
  explicit RandomPeerMessage(std::uint64_t seed) : random_(seed) {}

  replica::PeerMessage next() { return of_kind(random_.below(kMessageKinds)); }

  replica::PeerMessage of_kind(std::uint64_t kind) {
    switch (kind) {
      case 0:
        return raft_message(raft::RequestVote{entry_id(), flag(), flag()});
      case 1:
        return raft_message(raft::VoteReply{flag(), flag(), Term(number())});
      case 2:
        return raft_message(append_entries());
      case 3: {
        raft::AppendReply reply{
            flag(), Index(number()), entry_id(), number(), Duration(random_.below(1U << 30U)),
            flag()};
        return raft_message(reply);
      }
      case 4:
        return raft_message(raft::InstallSnapshot{entry_id(), configuration(), number(), slice(),
                                                  flag(), number()});
      case 5:
        return raft_message(raft::SnapshotReply{entry_id(), number(), flag(), flag(), number()});
      case 6:
        return raft_message(raft::TimeoutNow{});
      case 7:
        return replica::Forward{number(), slice(), Term(number())};
      case 8:
        return replica::ForwardReply{number(),
                                     static_cast<replica::ForwardOutcome>(random_.below(4)),
                                     Index(number()), slice()};
      case 9:
        return replica::ChecksumReport{Index(number()), digest(), digest()};
      case 10:
        return replica::ChecksumVerdict{Index(number()), digest(), digest()};
      case 11:
        return replica::ClockReport{Term(number()),  number() >> 12U, number() >> 12U,
                                    number() >> 12U, flag(),          flag()};
      case 12: {
        raft::AddMember member{NodeId(number()), {}, text(random_.below(40)), NodeId(number())};
        fill(member.incarnation);
        return replica::JoinRequest{std::move(member)};
      }
      case 13:
        return replica::Busy{};
      case 14:
        return replica::PresenceRequest{
            number(), static_cast<replica::PresenceRequest::Kind>(random_.below(4)), slice()};
      case 15:
        return replica::PresenceReply{number(), flag(), slice()};
      case 16:
        return replica::ReadIndexRequest{number()};
      case 17:
        return replica::ReadIndexReply{number(),
                                       Index(number()),
                                       {Index(number()), {Index(number()), Index(number())}},
                                       number() >> 12U};
      case 20:
        return replica::UsageReport{slice()};
      case 21:
        return replica::TimeUsed{number()};
      case 19:
        return replica::ConnectionForward{{number(), slice(), Term(number())}, number()};
      case 22:
        return replica::ExecutionReport{number(), Duration(random_.below(1U << 30U))};
      case 23:
        return replica::ContactReport{
            Term(number()),  number(),        Duration(random_.below(1U << 30U)),
            number() >> 12U, number() >> 12U, random_.chance(1, 2)};
      case 24:
        return replica::ContactAck{Term(number()), number(), number() >> 12U};
      case 25:
        return replica::DelayProbe{number()};
      case 26:
        return replica::DelayReply{number(), {number(), number()}, flag()};
      case 18:
        return replica::AwaitedForward{{{number(), slice(), Term(number())}, number()}};
      default:
        return replica::GenesisOffer{genesis(), entry_id(), configuration()};
    }
  }

  replica::Hello hello() {
    replica::Hello hello;
    hello.from = NodeId(1 + random_.below(100));
    hello.to = NodeId(hello.from.value() + 1);
    fill(hello.cluster_id);
    fill(hello.incarnation);
    hello.run_id = random_.next();
    hello.log_end = Index(random_.next());
    hello.levels = {static_cast<FeatureLevel>(random_.below(9)),
                    static_cast<FeatureLevel>(random_.below(9))};
    hello.term = Term(random_.next());
    hello.committed = entry_id();
    hello.priority = static_cast<std::uint32_t>(random_.next());
    hello.log_lost = flag();
    hello.bound = flag();
    hello.client_address = text(random_.below(40));
    hello.peer_address = text(random_.below(40));
    hello.replaces = NodeId(number());
    std::uint64_t id = 0;
    for (std::uint64_t n = random_.below(raft::kMaxMembers + 1); n > 0; --n) {
      hello.members.emplace_back(id += 1 + random_.below(5));
    }
    return hello;
  }

 private:
  // The bit width is roughly uniform, so all varint lengths are covered.
  std::uint64_t number() { return random_.next() >> random_.below(64); }
  bool flag() { return random_.chance(1, 2); }
  raft::EntryId entry_id() { return {Term(number()), Index(number())}; }
  std::string text(std::uint64_t size) {
    std::string bytes(size, '\0');
    for (char& c : bytes) c = static_cast<char>(random_.below(256));
    return bytes;
  }
  Slice slice() { return Slice::of(text(random_.below(200))); }
  template <std::size_t N>
  void fill(std::array<std::uint8_t, N>& bytes) {
    for (auto& byte : bytes) byte = static_cast<std::uint8_t>(random_.below(256));
  }
  Digest digest() {
    Digest digest;
    fill(digest.bytes);
    return digest;
  }
  raft::Message raft_message(raft::Body body) {
    return {NodeId(1 + random_.below(9)), NodeId(1 + random_.below(9)), Term(number()),
            std::move(body)};
  }
  raft::AppendEntries append_entries() {
    raft::AppendEntries body;
    body.prev = {Term(random_.below(1000)), Index(random_.below(1'000'000))};
    body.commit_index = Index(number());
    body.read_round = number();
    raft::EntryId id = body.prev;
    for (std::uint64_t n = random_.below(20); n > 0; --n) {
      id = {id.term.plus(random_.below(3)), id.index.next()};
      body.entries.push_back(
          {id.term, id.index, static_cast<raft::EntryKind>(random_.below(4)), slice()});
    }
    return body;
  }
  raft::Configuration configuration() {
    raft::Configuration configuration;
    std::uint64_t id = 0;
    for (std::uint64_t n = random_.below(6); n > 0; --n) {
      raft::Member member;
      member.id = NodeId(id += 1 + random_.below(5));
      member.role = static_cast<raft::MemberRole>(random_.below(4));
      if (member.role == raft::MemberRole::kLearner && flag()) member.replaces = NodeId(7);
      fill(member.incarnation);
      member.address = text(random_.below(30));
      configuration.members.push_back(std::move(member));
    }
    return configuration;
  }
  replica::Genesis genesis() {
    replica::Genesis genesis;
    fill(genesis.cluster_id);
    fill(genesis.hash_key);
    genesis.configuration = configuration();
    return genesis;
  }

  Random random_;
};

}  // namespace kvcluster::wire
