#include "client/kv_client_commands.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <CLI/CLI.hpp>

namespace kvcluster::client {
namespace {

using testing::ElementsAre;

ParsedCommand parse(const std::string& line) {
  CLI::App app;
  ParsedCommand request;
  add_commands(app, request);
  app.parse(line);
  return request;
}

TEST(KvClientCommands, PutIsNonRetryableWrite) {
  const ParsedCommand request = parse("put k v");
  EXPECT_THAT(request.args, ElementsAre("SET", "k", "v"));
  EXPECT_EQ(request.kind, CommandKind::kWrite);
}

TEST(KvClientCommands, PutWithTtl) {
  EXPECT_THAT(parse("put k v --ttl-ms 500").args, ElementsAre("SET", "k", "v", "PX", "500"));
}

TEST(KvClientCommands, GetIsRetryableRead) {
  const ParsedCommand request = parse("get k");
  EXPECT_THAT(request.args, ElementsAre("GET", "k"));
  EXPECT_EQ(request.kind, CommandKind::kRead);
}

TEST(KvClientCommands, GetWithRevision) {
  EXPECT_THAT(parse("get --revision k").args, ElementsAre("KV.GET", "k"));
}

TEST(KvClientCommands, DelTakesSeveralKeys) {
  EXPECT_THAT(parse("del a b").args, ElementsAre("DEL", "a", "b"));
}

TEST(KvClientCommands, IncrDefaultsToOne) {
  EXPECT_THAT(parse("incr k").args, ElementsAre("INCRBY", "k", "1"));
  EXPECT_THAT(parse("incr k 5").args, ElementsAre("INCRBY", "k", "5"));
}

TEST(KvClientCommands, CasTakesRevision) {
  EXPECT_THAT(parse("cas k 17 v").args, ElementsAre("KV.CAS", "k", "17", "v"));
}

TEST(KvClientCommands, RangeEndIsOptional) {
  EXPECT_THAT(parse("range a").args, ElementsAre("KV.RANGE", "a", ""));
  EXPECT_THAT(parse("range a b --limit 3").args, ElementsAre("KV.RANGE", "a", "b", "LIMIT", "3"));
}

TEST(KvClientCommands, StatusDefaultsToSummary) {
  EXPECT_THAT(parse("status").args, ElementsAre("KV.STATUS"));
  EXPECT_EQ(parse("status").shape, Shape::kStatus);
  EXPECT_EQ(parse("status --all").shape, Shape::kPairs);
}

TEST(KvClientCommands, RejectsUnknownCommand) {
  EXPECT_THROW(parse("frobnicate"), CLI::ParseError);
}

TEST(KvClientCommands, RejectsMissingArgument) { EXPECT_THROW(parse("put k"), CLI::ParseError); }

TEST(KvClientCommands, SessionMakesWriteRetryable) {
  const ParsedCommand request = in_session({.client_id = "till", .sequence = 4}, parse("incr k"));
  EXPECT_THAT(request.args, ElementsAre("KV.ONCE", "till", "4", "INCRBY", "k", "1"));
  EXPECT_EQ(request.kind, CommandKind::kWriteOnce);
}

TEST(KvClientCommands, NilAndZeroCountMeanNotFound) {
  EXPECT_TRUE(is_not_found(parse("get k"), kv::Reply::nil()));
  EXPECT_TRUE(is_not_found(parse("del k"), kv::Reply::integer(0)));
  EXPECT_FALSE(is_not_found(parse("del k"), kv::Reply::integer(1)));
  EXPECT_FALSE(is_not_found(parse("incr k"), kv::Reply::integer(0)));
}

}  // namespace
}  // namespace kvcluster::client
