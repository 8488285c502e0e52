import java.util.HashSet;
import java.util.List;
import java.util.Scanner;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.JedisCluster;
import redis.clients.jedis.JedisShardedPubSub;
import redis.clients.jedis.Transaction;
import redis.clients.jedis.util.JedisClusterCRC16;

public class JedisClient {
  public static void main(String[] ports) {
    var nodes = new HashSet<HostAndPort>();
    for (String port : ports) nodes.add(new HostAndPort("127.0.0.1", Integer.parseInt(port)));
    try (var client = new JedisCluster(nodes)) {
      for (var input = new Scanner(System.in); input.hasNextLong(); ) {
        runRound(client, input.nextLong());
        System.out.println("ok");
      }
    }
  }

  static void runRound(JedisCluster client, long round) {
    expect(round, client.incr("commands"));
    expect(Long.toString(round), client.get("commands"));
    // JedisCluster has no MULTI of its own.
    try (var connection = client.getConnectionFromSlot(JedisClusterCRC16.getSlot("tag"))) {
      var transaction = new Transaction(connection);
      transaction.incr("{tag}a");
      transaction.incr("{tag}b");
      expect(List.of(round, round), transaction.exec());
    }
    expect(round, client.eval("return redis.call('INCR', KEYS[1])", 1, "scripts"));
    var subscriber =
        new JedisShardedPubSub() {
          @Override
          public void onSSubscribe(String channel, int count) {
            client.spublish(channel, "hello");
          }

          @Override
          public void onSMessage(String channel, String message) {
            expect("hello", message);
            sunsubscribe();
          }
        };
    client.ssubscribe(subscriber, "round-" + round); // Blocks until sunsubscribe().
  }

  static void expect(Object expected, Object actual) {
    if (!expected.equals(actual)) throw new AssertionError(actual + " is not " + expected);
  }
}
