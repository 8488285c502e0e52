// A client behind the proxy that pipelines reads before writes, while other clients change the keys
// that it reads.
//
// Every command returns the value of one counter, so the replies never decrease. A read that ran
// again after a later write of its connection would break that order, even if the write has another
// key.
#include <algorithm>

#include "testing/sim/proxy/application.hpp"

namespace kvcluster::sim {
namespace {

constexpr const char* kGetScript = "return redis.call('GET', KEYS[1])";
constexpr const char* kSetOtherKeyScript =
    "redis.call('SET', KEYS[2], 1) return redis.call('GET', KEYS[1])";

class ReadingClient final : public Application {
 public:
  using Application::Application;

  [[nodiscard]] int protocol() const override { return 2; }

  [[nodiscard]] std::vector<Words> next_pipeline() override {
    const std::vector<Words> reads = {{"GET", Feed::kCounter},
                                      {"XLEN", Feed::kLog},
                                      {"EVAL_RO", kGetScript, "1", Feed::kCounter}};
    const std::vector<Words> writes = {
        Feed::make_increment(), {"EVAL", kSetOtherKeyScript, "2", Feed::kCounter, "feed.other"}};
    value_ = std::max(value_, context_.feed.counter());
    std::vector<Words> commands;
    for (std::uint64_t left = random().between(1, 3); left > 0; --left) {
      commands.push_back(reads[random().below(reads.size())]);
      if (left == 1 || random().chance(1, 2))
        commands.push_back(writes[random().below(writes.size())]);
    }
    return commands;
  }

  void on_reply(const Words& command, const Response& response,
                std::span<const Words> /*rest*/) override {
    const std::int64_t earlier = std::exchange(value_, to_number(*response.reply));
    if (value_ < earlier + (command == Feed::make_increment() ? 1 : 0))
      report(fmt::format("{} returned {} after {}", command[0], value_, earlier));
  }

 private:
  std::int64_t value_ = 0;
};

}  // namespace

std::unique_ptr<Application> make_reader(const Application::Context& context) {
  return std::make_unique<ReadingClient>(context);
}

}  // namespace kvcluster::sim
