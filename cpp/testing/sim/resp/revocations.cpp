// An administrator that creates a user and then revokes its rights, while the user is connected to
// any node.
//
// A read, write, AUTH or SUBSCRIBE that is sent after the revocation was acknowledged fails.
#include "testing/sim/resp/workloads.hpp"

namespace kvcluster::sim {

Task RespWorkloads::revoke(RespClient& admin, RespClient& user) {
  const std::vector<std::vector<Bytes>> attempts = {
      {"GET", "secret"},
      {"INCR", "secret"},
      {"EVAL", "return redis.call('INCR', KEYS[1])", "1", "secret"},
      {"BLPOP", "secret list", "0.01"},
      {"WATCH", "secret"},
      {"PUBLISH", "secret", "text"},
      {"SUBSCRIBE", "secret"}};
  Random& random = admin.random();
  for (;;) {
    co_await admin.sleep_up_to(std::chrono::milliseconds(500));
    admin.maybe_reconnect();
    const Bytes name = unique_value();
    Response response =
        co_await admin.call("ACL", "SETUSER", name, "on", ">pw", "~*", "&*", "+@all");
    if (!response.ok()) continue;
    co_await admin.sleep_up_to(std::chrono::milliseconds(300));
    user.connect(/*any_node=*/true);
    response = co_await user.call("AUTH", name, "pw");
    if (!response.ok()) continue;

    std::vector<Bytes> revocation = {"ACL", "SETUSER", name};
    std::vector<Bytes> attempt = attempts[random.below(attempts.size())];
    if (random.chance(1, 4)) {
      revocation.emplace_back(random.chance(1, 2) ? "off" : "resetpass");
      attempt = {"AUTH", name, "pw"};
    } else if (random.chance(1, 3)) {
      revocation[1] = "DELUSER";
    } else {
      revocation.insert(revocation.end(),
                        {random.chance(1, 2) ? "-@all" : "resetkeys", "resetchannels"});
    }
    // The outcome must be known, because only an acknowledged revocation is promised to hold.
    do {
      co_await admin.sleep_up_to(std::chrono::milliseconds(300));
      admin.maybe_reconnect();
      admin.send(revocation);
      response = co_await admin.receive();
    } while (!response.ok());

    user.send(attempt);
    response = co_await user.receive();
    if (response.ok())
      user.report(Check::kPermissions, attempt.front() + " succeeded after a revocation");
    world_.coverage.hit(Path::kCommandRevoked);
    co_await admin.call("ACL", "DELUSER", name);
  }
}

}  // namespace kvcluster::sim
