// Runs the scenarios in tests/data/retry.txt, whose header describes the format.
// tests/py/client/test_retry.py runs the same file against the Python client.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <fstream>
#include <memory>
#include <sstream>
#include <string>

#include "client/error_kind.hpp"
#include "client/retry_policy.hpp"

namespace kvcluster::client {
namespace {

std::int64_t ms(Duration time) {
  return std::chrono::duration_cast<std::chrono::milliseconds>(time).count();
}

std::string outcome_of(const Result<kv::Reply>& result) {
  if (!result) return result.error().code == ErrorCode::kTimeout ? "unknown" : "not applied";
  const std::string& error = std::get<kv::ErrorReply>(result->value).text;
  return classify_error(error) == ErrorKind::kApplied ? "applied" : "not applied";
}

class Scenario {
 public:
  // Runs one line. If the line is an expectation that the client violates, returns the actual
  // behavior. Otherwise returns an empty string.
  std::string run_line(const std::string& line) {
    std::istringstream words(line);
    std::string actor;
    std::string verb;
    words >> actor >> verb;
    if (verb == "ms") {
      now_ += std::chrono::milliseconds(std::stol(actor));
    } else if (actor != "client") {
      inject_event(actor, line.substr(actor.size() + 1));
    } else if (verb == "nodes") {
      std::vector<Address> nodes;
      for (std::string node; words >> node;) nodes.push_back({node, 1});
      directory_ = std::make_unique<Directory>(nodes);
    } else if (verb == "timeout") {
      std::int64_t time = 0;
      words >> time;
      timeouts_.call = std::chrono::milliseconds(time);
    } else if (verb == "reads" || verb == "writes") {
      std::string once;
      std::size_t size_kib = 0;
      words >> once >> size_kib;
      const CommandKind kind = verb == "reads"  ? CommandKind::kRead
                               : once == "once" ? CommandKind::kWriteOnce
                                                : CommandKind::kWrite;
      call_ = std::make_unique<RetriedCall>(kind, size_kib << 10U, timeouts_, *directory_, now_);
    } else if (line == "client runs a script") {
      call_ = std::make_unique<RetriedCall>(CommandKind::kScript, 0, timeouts_, *directory_, now_);
    } else {
      return check_step(line);
    }
    return "";
  }

  [[nodiscard]] bool is_finished() const { return call_ == nullptr; }

 private:
  std::string check_step(const std::string& expected) {
    if (!call_) return "client does nothing";
    const std::string actual = describe(call_->next(now_));
    // The text after the colon is a substring of the expected error.
    const auto colon = expected.starts_with("client fails") ? expected.find(": ") : BytesView::npos;
    const bool matches = actual.starts_with(expected.substr(0, colon)) &&
                         (colon == BytesView::npos || actual.contains(expected.substr(colon + 2)));
    return matches ? "" : actual;
  }

  std::string describe(const RetriedCall::Step& step) {
    if (const auto* attempt = std::get_if<Attempt>(&step)) {
      attempt_timeout_ = attempt->total_timeout;
      return fmt::format("client tries {} for {} ms", directory_->current().host,
                         ms(attempt->total_timeout));
    }
    if (const auto* pause = std::get_if<Pause>(&step)) {
      now_ += pause->max_delay;
      return fmt::format("client pauses {} ms", ms(pause->max_delay));
    }
    call_.reset();
    const auto& result = std::get<Result<kv::Reply>>(step);
    if (result && !result->is_error()) {
      return "client returns " + std::get<kv::SimpleString>(result->value).text;
    }
    const std::string& reason =
        result ? std::get<kv::ErrorReply>(result->value).text : result.error().context;
    return fmt::format("client fails, {}: {}", outcome_of(result), reason);
  }

  void inject_event(const std::string& node, const std::string& event) {
    ASSERT_TRUE(call_ && directory_->current().host == node)
        << node << " is not the target of the current attempt";
    const std::string name = directory_->current().text();
    if (event.starts_with("replies ")) {
      const std::string reply = event.substr(std::string("replies ").size());
      call_->on_reply(
          reply[0] == '-' ? kv::Reply::error(reply.substr(1)) : kv::Reply::simple(reply), now_);
    } else if (event.starts_with("answers the handshake with -")) {
      const std::string error = event.substr(event.find('-') + 1);
      if (is_final_in_handshake(error)) return call_->on_handshake_error(kv::Reply::error(error));
      call_->on_connection_error(name + ": " + error, false, now_);
    } else if (event == "disconnects") {
      call_->on_connection_error(name + ": disconnected", true, now_);
    } else if (event == "times out") {
      now_ += attempt_timeout_;
      call_->on_connection_error(name + ": no reply", true, now_);
    } else if (event == "is unreachable") {
      call_->on_connection_error(name + ": unreachable", false, now_);
    } else if (event == "fails the TLS handshake") {
      call_->on_connection_error(name + ": TLS error", false, now_);
    } else {
      FAIL() << "unknown event: " << event;
    }
  }

  Instant now_{};
  Timeouts timeouts_;
  std::unique_ptr<Directory> directory_;
  std::unique_ptr<RetriedCall> call_;
  Duration attempt_timeout_{};  // timeout of the last attempt
};

TEST(RetryPolicy, MatchesScenarios) {
  std::ifstream in(KV_TEST_DATA_DIR "/../data/retry.txt");
  std::string title;
  Scenario scenario;
  int line_number = 0;
  int scenario_count = 0;
  for (std::string line; std::getline(in, line);) {
    ++line_number;
    if (line.empty() || line[0] == '#') continue;
    if (line.starts_with("scenario: ")) {
      EXPECT_TRUE(scenario.is_finished()) << title << ": the call did not finish";
      title = line;
      scenario = Scenario();
      ++scenario_count;
      continue;
    }
    const std::string mismatch = scenario.run_line(line);
    ASSERT_EQ(mismatch, "") << "retry.txt:" << line_number << ": " << title << "\n  " << line;
    ASSERT_FALSE(HasFailure()) << "retry.txt:" << line_number << ": " << title << "\n  " << line;
  }
  EXPECT_TRUE(scenario.is_finished()) << title;
  EXPECT_GT(scenario_count, 0) << "retry.txt is missing";
}

}  // namespace
}  // namespace kvcluster::client
