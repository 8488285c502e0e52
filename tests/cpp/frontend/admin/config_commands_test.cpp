// Tests for CONFIG SET on node-local settings.
#include <gmock/gmock.h>

#include "frontend/pipeline_fixture.hpp"
#include "settings/setting_text.hpp"

namespace kvcluster::frontend {
namespace {

using ::testing::HasSubstr;
using ConfigSet = FrontendTest;

TEST_F(ConfigSet, NodeSettingIsNotReplicated) {
  EXPECT_EQ(call({"CONFIG", "SET", "MaxClients", "7", "log-level", "DEBUG"}), "+OK\r\n");
  EXPECT_TRUE(requests().empty());
  EXPECT_EQ(view.node_options.client_limits.max_connections, 7U);
  EXPECT_EQ(view.node_options.log_level, "debug");
}

TEST_F(ConfigSet, MutableSettingsRoundTrip) {
  const settings::NodeOptions defaults;
  settings::for_each_setting(defaults, [this](const settings::Setting& setting, const auto& value) {
    if (!setting.details.is_mutable) return;
    EXPECT_EQ(call({"CONFIG", "SET", setting.name, text_of(setting, value)}), "+OK\r\n")
        << setting.name;
  });
}

TEST_F(ConfigSet, RedisLogLevelIsTranslated) {
  EXPECT_EQ(call({"CONFIG", "SET", "LogLevel", "WARNING"}), "+OK\r\n");
  EXPECT_EQ(view.node_options.log_level, "warn");
  EXPECT_THAT(call({"CONFIG", "GET", "loglevel"}), HasSubstr("warning"));
}

TEST_F(ConfigSet, BusyThresholdIsAcceptedAndAbortsNoScript) {
  const Duration limit = view.node_options.limits.max_execution_time;
  for (const char* name : {"lua-time-limit", "Busy-Reply-Threshold"}) {
    EXPECT_EQ(call({"CONFIG", "SET", name, "10"}), "+OK\r\n");
    EXPECT_THAT(call({"CONFIG", "SET", name, "soon"}), HasSubstr("-ERR"));
  }
  EXPECT_EQ(view.node_options.limits.max_execution_time, limit);
}

TEST_F(ConfigSet, RedisTimeoutAliasUsesSeconds) {
  const Duration& timeout = view.node_options.client_limits.idle_timeout;
  call({"CONFIG", "SET", "timeout", "70"});
  EXPECT_EQ(timeout, std::chrono::seconds(70));
  call({"CONFIG", "SET", "idle-timeout-ms", "70"});
  EXPECT_EQ(timeout, std::chrono::milliseconds(70));
  EXPECT_THAT(call({"CONFIG", "SET", "timeout", "2147483648"}),
              HasSubstr("between 0 and 2147483647"));
}

TEST_F(ConfigSet, InvalidPairChangesNothing) {
  const auto set_with = [this](BytesView name, BytesView value) {
    return call({"CONFIG", "SET", "maxclients", "7", name, value});
  };
  EXPECT_THAT(set_with("timeout", "-1"), HasSubstr("'timeout') - argument must be between"));
  EXPECT_THAT(set_with("timeout", "soon"), HasSubstr("couldn't be parsed into an integer"));
  EXPECT_THAT(set_with("log-level", "loud"), HasSubstr("must be one of trace|debug"));
  EXPECT_THAT(set_with("max-connections", "8"), HasSubstr("duplicate parameter"));
  EXPECT_THAT(set_with("port", "8"), HasSubstr("can't set immutable config"));
  EXPECT_THAT(set_with("notify-keyspace-events", "KEA"), HasSubstr("in separate commands"));
  EXPECT_EQ(view.node_options.client_limits.max_connections, 10'000U);
  EXPECT_TRUE(requests().empty());
}

TEST_F(ConfigSet, RejectedInTransaction) {
  call({"MULTI"});
  EXPECT_THAT(call({"CONFIG", "SET", "maxclients", "7"}), HasSubstr("not allowed inside"));
  EXPECT_EQ(view.node_options.client_limits.max_connections, 10'000U);
}

}  // namespace
}  // namespace kvcluster::frontend
