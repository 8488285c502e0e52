// An administrator that creates a user and then extends and revokes its rights, while the user is
// connected to any node.
//
// No request fails because of a grant, unless the cluster is still at feature level 1.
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
  const std::vector<Bytes> grants = {"~other", "&other", "+del", ">other", "(+get ~more)"};
  Random& random = admin.random();
  for (;;) {
    co_await admin.sleep_up_to(std::chrono::milliseconds(500));
    admin.maybe_reconnect();
    const Bytes name = unique_value();
    Response response = co_await admin.call("ACL", "SETUSER", name, "on", ">pw", "~secret*",
                                            "&secret", "+@all", "-del");
    if (!response.ok()) continue;
    co_await admin.sleep_up_to(std::chrono::milliseconds(300));
    user.connect(/*any_node=*/true);
    response = co_await user.call("AUTH", name, "pw");
    if (!response.ok()) continue;

    if (user.host().is_serving() && user.host().state().level() >= kSecondLevel) {
      const auto send_request = [&] {
        std::vector<Bytes> request = attempts[random.below(attempts.size() - 1)];  // not SUBSCRIBE
        if (request.front() == "PUBLISH") request.back() = unique_value();
        user.send(request);
      };
      admin.send("ACL", "SETUSER", name, grants[random.below(grants.size())]);
      admin.flush();
      send_request();
      user.send("MULTI");
      user.send("INCR", "secret");
      co_await user.sleep_up_to(4 * (world_.profile.latency_max + world_.profile.sync_max));
      user.send("EXEC");
      send_request();
      for (int replies = 0; replies < 5; ++replies) {
        response = co_await user.receive();
        if (response.reply && to_text(*response.reply).contains("NOPERM"))
          user.report(Check::kPermissions, "a grant caused " + to_text(*response.reply));
      }
      response = co_await admin.receive();
      if (response.ok()) world_.coverage.hit(Path::kPermissionGranted);
    }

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
