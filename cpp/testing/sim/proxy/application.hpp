// One connection of a client behind the proxy, which sends a pipeline at a time and listens in
// between. It has selected the database of the Feed, and ends at its first error.
//
// Not thread-safe.
#pragma once

#include <functional>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "testing/sim/proxy/checked_connection.hpp"
#include "testing/sim/resp/pushes.hpp"

namespace kvcluster::sim {

class Application {
 public:
  struct Context {
    const World& world;
    Feed& feed;
    RespClient& client;
    CheckedConnection& connection;
  };
  using Factory = std::function<std::unique_ptr<Application>(const Context&)>;

  explicit Application(const Context& context) : context_(context) {}
  virtual ~Application() = default;
  Application(const Application&) = delete;
  Application& operator=(const Application&) = delete;

  [[nodiscard]] virtual int protocol() const { return 3; }
  // The commands are sent at once. Each of them must have one reply.
  [[nodiscard]] virtual std::vector<Words> next_pipeline() = 0;
  // `rest` are the later commands of the pipeline. A confirmation of a subscription is a reply.
  virtual void on_reply(const Words& command, const Response& response,
                        std::span<const Words> rest) = 0;
  virtual void on_push(const Response& push) {
    report("received an unexpected " + to_text(push.items().front()));
  }
  // Called regularly, at times when all received output has been handled.
  virtual void on_idle() {}
  // Returns true if the client wants to hang up.
  [[nodiscard]] virtual bool is_done() const { return false; }

 protected:
  [[nodiscard]] Random& random() const { return context_.client.random(); }
  void report(const std::string& text) const { context_.client.report(Check::kProxy, text); }

  const Context context_;
};

// Each of these has a file that states its checks.
[[nodiscard]] std::unique_ptr<Application> make_subscriber(const Application::Context& context);
[[nodiscard]] std::unique_ptr<Application> make_watcher(const Application::Context& context);
[[nodiscard]] std::unique_ptr<Application> make_reader(const Application::Context& context);
[[nodiscard]] std::unique_ptr<Application> make_cache(const Application::Context& context);
// Returns the target of REDIRECT, and the client that reads through the same cache.
[[nodiscard]] std::pair<Application::Factory, Application::Factory> redirected_cache();

}  // namespace kvcluster::sim
