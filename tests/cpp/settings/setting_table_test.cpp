// What the rows of the settings say, and the text that their values have.
#include "settings/setting_table.hpp"

#include <gtest/gtest.h>

#include <map>
#include <string>

#include "settings/setting_text.hpp"

namespace kvcluster::settings {
namespace {

// Of all settings that have a flag.
std::map<std::string, std::string> texts(const NodeOptions& options) {
  std::map<std::string, std::string> found;
  for_each_setting(options, [&found](const Setting& setting, const auto& value) {
    if (setting.unit == kNoFlag) return;
    EXPECT_TRUE(found.emplace(setting.name, text_of(setting, value)).second) << setting.name;
  });
  return found;
}

TEST(SettingTable, ValuesReadAsTheirFlagsTakeThem) {
  NodeOptions options;
  options.id = NodeId(7);
  options.peers = {{NodeId(2), "::1", 9002}, {NodeId(3), "kv3.local", 9003}};
  options.follower_mode = FollowerMode::kReject;
  options.log_format = LogFormat::kJson;
  options.http_port = 9101;
  options.lease_reads = true;
  options.client_limits.idle_timeout = std::chrono::seconds(90);
  auto text = texts(options);
  EXPECT_EQ(text["id"], "7");
  EXPECT_EQ(text["peers"], "2@[::1]:9002,3@kv3.local:9003");
  EXPECT_EQ(text["follower-mode"], "reject");
  EXPECT_EQ(text["log-format"], "json");
  EXPECT_EQ(text["http-port"], "9101");
  EXPECT_EQ(text["peer-port"], "");
  EXPECT_EQ(text["lease-reads"], "yes");
  EXPECT_EQ(text["primary"], "no");
  EXPECT_EQ(text["idle-timeout-ms"], "90000");
  EXPECT_EQ(text["election-timeout-ms"], "150-300");
  EXPECT_EQ(text["max-request-bytes"], "67108864");
}

TEST(SettingTable, APasswordIsNeverShown) {
  NodeOptions options;
  EXPECT_EQ(texts(options)["requirepass-file"], "");
  options.password = "secret";
  for (const auto& [name, text] : texts(options)) {
    EXPECT_EQ(text.find("secret"), std::string::npos) << name;
  }
  EXPECT_EQ(texts(options)["requirepass-file"], "(hidden)");
}

TEST(SettingTable, EveryDefaultIsWithinItsBounds) {
  const NodeOptions options;
  for_each_setting(options, [](const Setting& setting, const auto& value) {
    if (setting.unit == kNoFlag || setting.details.otherwise != nullptr) return;
    if constexpr (std::is_integral_v<std::remove_cvref_t<decltype(value)>>) {
      EXPECT_GE(value, setting.details.least) << setting.name;
      EXPECT_LE(value, setting.details.most) << setting.name;
    }
  });
}

}  // namespace
}  // namespace kvcluster::settings
