import java.util.concurrent.CompletableFuture;
import java.util.concurrent.FutureTask;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.RetryForever;
import org.apache.zookeeper.AddWatchMode;

/**
 * Two Curator clients contend for one lock. Prints "waits" once the first holds it and the second is queued. The first
 * counts as having released the lock when its connection is suspended. Then prints how long the lock was free, measured
 * on one clock; a negative time means that both clients held it. Shortly before the first would give up, its watch fires.
 */
public final class Locks {
  private Locks() {}

  public static void main(String[] arguments) throws Exception {
    String path = arguments[2];
    CuratorFramework first = client(arguments[0], arguments[3]);
    CuratorFramework second = client(arguments[1], arguments[3]);
    new InterProcessMutex(first, path).acquire();
    first.getZookeeperClient().getZooKeeper().addWatch(path, event -> {}, AddWatchMode.PERSISTENT);
    CompletableFuture<Long> releasedNs = new CompletableFuture<>();
    first.getConnectionStateListenable().addListener((client, state) -> {
      if (!state.isConnected()) releasedNs.complete(System.nanoTime());
    });
    InterProcessMutex next = new InterProcessMutex(second, path);
    FutureTask<Long> acquiredNs = new FutureTask<>(() -> {
      next.acquire();
      return System.nanoTime();
    });
    new Thread(acquiredNs).start();
    // On a busy host, the first client may already have lost its session.
    while (next.getParticipantNodes().size() < 2 && !acquiredNs.isDone()) Thread.sleep(10);
    first.checkExists().forPath(path);
    System.out.println("waits");
    Thread.sleep(Integer.parseInt(arguments[3]) * 55 / 100);
    second.setData().inBackground().forPath(path, new byte[0]);
    System.out.println("free for " + (acquiredNs.get() - releasedNs.get()) / 1e6 + " ms");
    System.exit(0);
  }

  private static CuratorFramework client(String servers, String timeoutMs) throws Exception {
    int timeout = Integer.parseInt(timeoutMs);
    CuratorFramework client =
        CuratorFrameworkFactory.builder()
            .connectString(servers)
            .sessionTimeoutMs(timeout)
            .connectionTimeoutMs(timeout)
            .retryPolicy(new RetryForever(100))
            // The tracker would discover the other servers, and the client would keep its lock through them.
            .ensembleTracker(false)
            .build();
    client.start();
    client.blockUntilConnected();
    return client;
  }
}
