import org.redisson.Redisson;
import org.redisson.client.codec.StringCodec;
import org.redisson.config.Config;

public final class RedissonSubscriber {
  public static void main(String[] arguments) throws InterruptedException {
    var config = new Config();
    config.useSingleServer().setAddress(System.getenv("REDIS_URL"));
    // The default codec reads only the messages that Redisson has published.
    Redisson.create(config)
        .getTopic("news", StringCodec.INSTANCE)
        .addListener(String.class, (channel, message) -> System.out.println(message));
    Thread.currentThread().join();
  }
}
