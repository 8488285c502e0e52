package programs;

import java.io.IOException;
import java.util.concurrent.TimeUnit;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.config.Config;
import turns.Turns;

/** A reentrant lock keeps its owner and its count over the failover, and then changes hands. */
public final class RedissonLock {
  private static RLock lockOfANewClient(String port) {
    var config = new Config();
    config.useSingleServer().setAddress("redis://127.0.0.1:" + port);
    return Redisson.create(config).getLock("lock");
  }

  public static void main(String[] arguments) throws IOException, InterruptedException {
    RLock owner = lockOfANewClient(arguments[0]);
    RLock rival = lockOfANewClient(arguments[0]);
    boolean taken = owner.tryLock() && owner.tryLock() && !rival.tryLock();
    Turns.haveTheLeaderKilled();
    owner.unlock();
    boolean kept = owner.getHoldCount() == 1 && !rival.tryLock();
    var waiting = rival.tryLockAsync(10, TimeUnit.SECONDS).toCompletableFuture();
    owner.unlock();
    boolean handedOver = waiting.join() && !owner.tryLock();
    Turns.check(
        taken && kept && handedOver,
        "taken: %b, kept: %b, handed over: %b".formatted(taken, kept, handedOver));
  }
}
