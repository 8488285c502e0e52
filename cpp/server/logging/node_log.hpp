// The diagnostic log of a node. Each event is one line: either a plain-text message, or a JSON
// object with the message and structured fields.
#pragma once

#include <atomic>
#include <cstddef>
#include <initializer_list>
#include <memory>
#include <string_view>

#include "base/result.hpp"
#include "node/event_log.hpp"
#include "settings/node_options.hpp"

// NOLINTBEGIN(readability-identifier-naming): spdlog's names
namespace spdlog {
class logger;
namespace details {
class thread_pool;
}
}  // namespace spdlog
// NOLINTEND(readability-identifier-naming)

namespace kvcluster::server {

class LogSink;

using node::LogField;
using node::LogLevel;

// A background thread writes the lines, so logging never blocks. If the queue overflows, the oldest
// lines are dropped and counted. The logger is not in spdlog's global registry, because one process
// may run several nodes.
//
// Thread-safety: thread-safe.
class NodeLog final : public node::EventLog {
 public:
  // Errors: kInvalidArgument (level), kIo (the file cannot be opened).
  [[nodiscard]] static Result<std::shared_ptr<NodeLog>> open(const settings::NodeOptions& options);

  // Waits up to half a second for the queued lines to be written.
  ~NodeLog();
  NodeLog(const NodeLog&) = delete;
  NodeLog& operator=(const NodeLog&) = delete;

  [[nodiscard]] bool is_enabled(LogLevel level) const override;
  void write(LogLevel level, std::string_view message,
             std::initializer_list<LogField> fields) override;
  // Writes the last line of the log synchronously, at any log level.
  void write_last(std::string_view message, std::initializer_list<LogField> fields);
  // Like write_last(), but does not allocate, so a signal handler may call it.
  void write_crash(std::string_view signal, Index index, std::string_view command,
                   std::string_view user);

  // Errors: kInvalidArgument.
  [[nodiscard]] Status set_level(std::string_view name);
  // Reopens the log file after rotation.
  void reopen();

 private:
  NodeLog(std::shared_ptr<LogSink> sink, NodeId node, settings::LogFormat format);
  void report_dropped_lines();

  std::shared_ptr<LogSink> sink_;
  std::shared_ptr<spdlog::details::thread_pool> writer_;
  std::shared_ptr<spdlog::logger> logger_;
  std::atomic<std::size_t> reported_drops_ = 0;
  NodeId node_;
  settings::LogFormat format_;
};

}  // namespace kvcluster::server
