import io.lettuce.core.RedisClient;
import io.lettuce.core.pubsub.RedisPubSubAdapter;

public final class LettuceSubscriber {
  public static void main(String[] arguments) throws InterruptedException {
    var connection = RedisClient.create("redis://127.0.0.1:" + arguments[0]).connectPubSub();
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
