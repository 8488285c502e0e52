import static java.time.Duration.ofSeconds;

import io.lettuce.core.ClientOptions;
import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisException;
import io.lettuce.core.RedisURI;
import io.lettuce.core.SocketOptions;
import io.lettuce.core.SocketOptions.KeepAliveOptions;
import io.lettuce.core.SocketOptions.TcpUserTimeoutOptions;
import io.lettuce.core.pubsub.RedisPubSubAdapter;
import java.util.Scanner;

public final class LettuceClient {
  public static void main(String[] arguments) throws InterruptedException {
    var client = create();
    if (arguments[0].equals("write")) {
      write(client);
    } else {
      subscribe(client);
    }
  }

  private static RedisClient create() {
    var uri = RedisURI.create(System.getenv("REDIS_URL"));
    if (System.getenv("SENTINELS") != null) {
      var builder = RedisURI.builder().withSentinelMasterId("mymaster").withAuthentication(uri);
      for (var host : System.getenv("SENTINELS").split(",")) {
        builder.withSentinel(RedisURI.Builder.redis(host, 26379).withAuthentication(uri).build());
      }
      uri = builder.build();
    }
    boolean hasTimeouts = System.getenv("TIMEOUTS") != null;
    // Lettuce does not depend on the native transport, which only the timeouts need.
    System.setProperty("io.lettuce.core.epoll", String.valueOf(hasTimeouts));
    var client = RedisClient.create(uri);
    if (hasTimeouts) {
      var options =
          SocketOptions.builder()
              .connectTimeout(ofSeconds(2))
              .keepAlive(KeepAliveOptions.builder().enable().idle(ofSeconds(5)).interval(ofSeconds(1)).build())
              .tcpUserTimeout(TcpUserTimeoutOptions.builder().enable().tcpUserTimeout(ofSeconds(15)).build());
      client.setOptions(ClientOptions.builder().socketOptions(options.build()).build());
    }
    return client;
  }

  private static void write(RedisClient client) {
    var commands = client.connect().sync();
    for (var lines = new Scanner(System.in); lines.hasNextLine(); ) {
      try {
        var words = lines.nextLine().split(" ");
        String element = null;
        if (words.length == 1) {
          element = commands.lpop(words[0]);
        } else {
          commands.rpush(words[0], words[1]);
        }
        System.out.println(element == null ? "ok" : "ok " + element);
      } catch (RedisException error) {
        System.out.println(error);
      }
    }
  }

  private static void subscribe(RedisClient client) throws InterruptedException {
    var connection = client.connectPubSub();
    connection.addListener(
        new RedisPubSubAdapter<>() {
          @Override
          public void message(String channel, String message) {
            System.out.println(message);
          }
        });
    connection.sync().subscribe("news");
    Thread.currentThread().join();
  }
}
