import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;

import java.util.*;
import java.util.concurrent.*;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.atomic.DistributedAtomicLong;
import org.apache.curator.framework.recipes.barriers.*;
import org.apache.curator.framework.recipes.cache.*;
import org.apache.curator.framework.recipes.leader.*;
import org.apache.curator.framework.recipes.locks.*;
import org.apache.curator.framework.recipes.nodes.*;
import org.apache.curator.framework.recipes.queue.*;
import org.apache.curator.framework.recipes.shared.SharedCount;
import org.apache.curator.framework.state.ConnectionState;
import org.apache.curator.retry.RetryNTimes;
import org.apache.curator.x.discovery.*;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.KeeperException.Code;
import org.apache.zookeeper.ZooDefs;
import org.apache.zookeeper.data.ACL;
import org.apache.zookeeper.data.Id;
import org.apache.zookeeper.server.auth.DigestAuthenticationProvider;

/**
 * Runs Curator's recipes with two sessions, and prints "NAME: ok" or the failure for each. The arguments are the server
 * and, if it requires a login, "user:password". Then the program also checks that other clients are refused.
 */
public final class Recipes {
  /** For what must happen. Only a failing recipe waits this long. */
  private static final int TIMEOUT_SECONDS = 30;
  /** For what must not happen. */
  private static final int BLOCKED_MS = 100;

  private static final ExecutorService threads = Executors.newCachedThreadPool();
  private static String server;
  private static String login;
  private static CuratorFramework first;
  private static CuratorFramework second;

  private Recipes() {}

  public static void main(String[] arguments) throws Exception {
    server = arguments[0];
    login = arguments.length > 1 ? arguments[1] : null;
    first = connect(login);
    second = connect(login);
    run("mutex", path -> excludes(new InterProcessMutex(first, path), new InterProcessMutex(second, path)));
    run("semaphore-mutex", path ->
        excludes(new InterProcessSemaphoreMutex(first, path), new InterProcessSemaphoreMutex(second, path)));
    run("multi-lock", path -> excludes(
        new InterProcessMultiLock(first, List.of(path + "/a", path + "/b")),
        new InterProcessMutex(second, path + "/b")));
    run("read-write-lock", Recipes::readWriteLock);
    run("semaphore", Recipes::semaphore);
    run("leader-latch", Recipes::leaderLatch);
    run("leader-selector", Recipes::leaderSelector);
    run("barrier", Recipes::barrier);
    run("double-barrier", Recipes::doubleBarrier);
    run("shared-count", Recipes::sharedCount);
    run("atomic-long", Recipes::atomicLong);
    run("node-cache", Recipes::nodeCache);
    run("path-children-cache", Recipes::pathChildrenCache);
    run("tree-cache", Recipes::treeCache);
    run("curator-cache", Recipes::curatorCache);
    run("persistent-node", Recipes::persistentNode);
    run("group-member", Recipes::groupMember);
    run("queue", Recipes::queue);
    run("priority-queue", Recipes::priorityQueue);
    run("delay-queue", Recipes::delayQueue);
    run("transaction", Recipes::transaction);
    run("digest-acl", Recipes::digestAcl);
    run("service-discovery", path -> serviceDiscovery());
    if (login != null) {
      run("refused-without-login", path -> isRefused(null, path));
      run("refused-with-wrong-password", path -> isRefused(login + "-wrong", path));
    }
    System.exit(0);
  }

  private static void excludes(InterProcessLock holder, InterProcessLock waiter) throws Exception {
    holder.acquire();
    Future<?> acquired = startBlocked(() -> waiter.acquire(TIMEOUT_SECONDS, SECONDS));
    holder.release();
    equal(true, acquired.get());
  }

  private static void readWriteLock(String path) throws Exception {
    InterProcessLock reader = new InterProcessReadWriteLock(first, path).readLock();
    InterProcessReadWriteLock other = new InterProcessReadWriteLock(second, path);
    reader.acquire();
    equal(true, other.readLock().acquire(TIMEOUT_SECONDS, SECONDS));
    other.readLock().release();
    reader.release();
    excludes(reader, other.writeLock());
    equal(false, reader.acquire(BLOCKED_MS, MILLISECONDS));
  }

  private static void semaphore(String path) throws Exception {
    Collection<Lease> leases = new InterProcessSemaphoreV2(first, path, 2).acquire(2);
    Future<Lease> third = startBlocked(new InterProcessSemaphoreV2(second, path, 2)::acquire);
    leases.iterator().next().close();
    third.get();
  }

  private static void leaderLatch(String path) throws Exception {
    CuratorFramework leaving = connect(login);
    LeaderLatch leader = new LeaderLatch(leaving, path, "leader");
    leader.start();
    leader.await();
    LeaderLatch standby = new LeaderLatch(second, path, "standby");
    standby.start();
    Future<?> elected = startBlocked(() -> standby.await(TIMEOUT_SECONDS, SECONDS));
    equal("leader", standby.getLeader().getId());
    // The latch stays open, so only the end of its session can delete its znode.
    leaving.close();
    equal(true, elected.get());
  }

  private static void leaderSelector(String path) throws Exception {
    BlockingQueue<CuratorFramework> leaders = new LinkedBlockingQueue<>();
    Semaphore resignations = new Semaphore(0);
    LeaderSelectorListener listener = new LeaderSelectorListenerAdapter() {
      public void takeLeadership(CuratorFramework client) throws InterruptedException {
        leaders.add(client);
        resignations.acquire();
      }
    };
    new LeaderSelector(first, path, listener).start();
    equal(first, leaders.take());
    new LeaderSelector(second, path, listener).start();
    Future<?> next = startBlocked(leaders::take);
    resignations.release();
    equal(second, next.get());
  }

  private static void barrier(String path) throws Exception {
    DistributedBarrier barrier = new DistributedBarrier(first, path);
    barrier.setBarrier();
    Future<?> passed = startBlocked(() -> new DistributedBarrier(second, path).waitOnBarrier(TIMEOUT_SECONDS, SECONDS));
    barrier.removeBarrier();
    equal(true, passed.get());
  }

  private static void doubleBarrier(String path) throws Exception {
    DistributedDoubleBarrier early = new DistributedDoubleBarrier(first, path, 2);
    DistributedDoubleBarrier late = new DistributedDoubleBarrier(second, path, 2);
    Future<?> entered = startBlocked(() -> early.enter(TIMEOUT_SECONDS, SECONDS));
    late.enter();
    equal(true, entered.get());
    Future<?> left = startBlocked(() -> early.leave(TIMEOUT_SECONDS, SECONDS));
    late.leave();
    equal(true, left.get());
  }

  private static void sharedCount(String path) throws Exception {
    SharedCount writer = new SharedCount(first, path, 1);
    SharedCount reader = new SharedCount(second, path, 1);
    writer.start();
    reader.start();
    var stale = reader.getVersionedValue();
    writer.setCount(2);
    becomes(2, reader::getCount);
    equal(false, reader.trySetCount(stale, 3));
  }

  private static void atomicLong(String path) throws Exception {
    List<Callable<Object>> writers = new ArrayList<>();
    for (CuratorFramework client : List.of(first, second)) {
      DistributedAtomicLong counter = new DistributedAtomicLong(client, path, new RetryNTimes(100, 1));
      for (int count = 0; count < 5; count++) writers.add(() -> counter.increment().succeeded());
    }
    for (Future<Object> succeeded : threads.invokeAll(writers)) equal(true, succeeded.get());
    equal(10L, new DistributedAtomicLong(first, path, new RetryNTimes(0, 0)).get().postValue());
  }

  @SuppressWarnings("deprecation")
  private static void nodeCache(String path) throws Exception {
    NodeCache cache = new NodeCache(second, path);
    cache.start(true);
    follows(path, cache::getCurrentData);
  }

  @SuppressWarnings("deprecation")
  private static void pathChildrenCache(String path) throws Exception {
    PathChildrenCache cache = new PathChildrenCache(second, path, true);
    cache.start(PathChildrenCache.StartMode.BUILD_INITIAL_CACHE);
    follows(path + "/child", () -> cache.getCurrentData(path + "/child"));
  }

  @SuppressWarnings("deprecation")
  private static void treeCache(String path) throws Exception {
    TreeCache cache = new TreeCache(second, path).start();
    follows(path + "/a/b", () -> cache.getCurrentData(path + "/a/b"));
  }

  private static void curatorCache(String path) throws Exception {
    CuratorCache cache = CuratorCache.build(second, path);
    cache.start();
    follows(path + "/a/b", () -> cache.get(path + "/a/b").orElse(null));
  }

  /** Checks that a cache sees the creation, a change and the deletion of a znode. */
  private static void follows(String path, Callable<ChildData> cached) throws Exception {
    Callable<String> text = () -> Optional.ofNullable(cached.call()).map(node -> toText(node.getData())).orElse(null);
    first.create().creatingParentsIfNeeded().forPath(path, toBytes("created"));
    becomes("created", text);
    first.setData().forPath(path, toBytes("changed"));
    becomes("changed", text);
    first.delete().forPath(path);
    becomes(null, text);
  }

  private static void persistentNode(String path) throws Exception {
    PersistentNode node = new PersistentNode(first, CreateMode.EPHEMERAL, false, path, toBytes("here"));
    node.start();
    equal(true, node.waitForInitialCreate(TIMEOUT_SECONDS, SECONDS));
    second.delete().forPath(path);
    becomes(true, () -> second.checkExists().forPath(path) != null);
    equal("here", toText(second.getData().forPath(path)));
    node.close();
    equal(null, second.checkExists().forPath(path));
  }

  private static void groupMember(String path) throws Exception {
    GroupMember staying = new GroupMember(first, path, "staying");
    GroupMember leaving = new GroupMember(second, path, "leaving");
    staying.start();
    leaving.start();
    becomes(Set.of("staying", "leaving"), () -> staying.getCurrentMembers().keySet());
    leaving.close();
    becomes(Set.of("staying"), () -> staying.getCurrentMembers().keySet());
  }

  private static void queue(String path) throws Exception {
    DistributedQueue<String> producer = buildQueue(first, null, path).buildQueue();
    producer.start();
    for (String item : List.of("c", "a", "b")) producer.put(item);
    Consumer consumer = new Consumer();
    buildQueue(second, consumer, path).buildQueue().start();
    consumer.receives("c", "a", "b");
    equal(List.of(), first.getChildren().forPath(path));
  }

  private static void priorityQueue(String path) throws Exception {
    DistributedPriorityQueue<String> producer = buildQueue(first, null, path).buildPriorityQueue(0);
    producer.start();
    producer.put("low", 9);
    producer.put("high", 1);
    Consumer consumer = new Consumer();
    buildQueue(second, consumer, path).buildPriorityQueue(0).start();
    consumer.receives("high", "low");
  }

  private static void delayQueue(String path) throws Exception {
    DistributedDelayQueue<String> producer = buildQueue(first, null, path).buildDelayQueue();
    producer.start();
    long dueMs = System.currentTimeMillis() + 500;
    producer.put("later", dueMs);
    producer.put("overdue", 1);
    Consumer consumer = new Consumer();
    buildQueue(second, consumer, path).buildDelayQueue().start();
    consumer.receives("overdue", "later");
    equal(true, System.currentTimeMillis() >= dueMs);
  }

  private static QueueBuilder<String> buildQueue(CuratorFramework client, Consumer consumer, String path) {
    QueueSerializer<String> serializer = new QueueSerializer<>() {
      public byte[] serialize(String item) { return toBytes(item); }
      public String deserialize(byte[] bytes) { return toText(bytes); }
    };
    return QueueBuilder.builder(client, consumer, serializer, path).putInBackground(false);
  }

  private static final class Consumer implements QueueConsumer<String> {
    private final BlockingQueue<String> items = new LinkedBlockingQueue<>();

    public void consumeMessage(String item) { items.add(item); }
    public void stateChanged(CuratorFramework client, ConnectionState state) {}

    void receives(String... expected) throws InterruptedException {
      for (String item : expected) equal(item, items.take());
    }
  }

  private static void transaction(String path) throws Exception {
    first.transaction().forOperations(
        first.transactionOp().create().forPath(path),
        first.transactionOp().setData().forPath(path, toBytes("committed")));
    failsWith(Code.BADVERSION, () -> first.transaction().forOperations(
        first.transactionOp().setData().forPath(path, toBytes("rolled back")),
        first.transactionOp().check().withVersion(0).forPath(path)));
    equal("committed", toText(second.getData().forPath(path)));
  }

  /** The credentials are those of an application, and belong to no user of the cluster. */
  private static void digestAcl(String path) throws Exception {
    CuratorFramework owner = connect(login);
    owner.getZookeeperClient().getZooKeeper().addAuthInfo("digest", toBytes("application:secret"));
    Id id = new Id("digest", DigestAuthenticationProvider.generateDigest("application:secret"));
    owner.create().withACL(Arrays.asList(new ACL(ZooDefs.Perms.ALL, id))).forPath(path, toBytes("private"));
    equal("private", toText(owner.getData().forPath(path)));
    failsWith(Code.NOAUTH, () -> second.getData().forPath(path));
    failsWith(Code.NOAUTH, () -> second.setData().forPath(path));
  }

  /** The cluster publishes its own services below the same base path. */
  private static void serviceDiscovery() throws Exception {
    var registry = ServiceDiscoveryBuilder.builder(Void.class).client(first).basePath("/services").build();
    var lookup = ServiceDiscoveryBuilder.builder(Void.class).client(second).basePath("/services").build();
    registry.start();
    lookup.start();
    var instance = ServiceInstance.<Void>builder().name("billing").address("127.0.0.1").port(8080).build();
    registry.registerService(instance);
    ServiceCache<Void> cache = lookup.serviceCacheBuilder().name("billing").build();
    cache.start();
    equal(List.of(instance), cache.getInstances());
    equal(List.of("billing"), lookup.queryForNames());
    registry.unregisterService(instance);
    becomes(List.of(), cache::getInstances);
  }

  private static void isRefused(String credentials, String path) throws Exception {
    try (CuratorFramework stranger = connect(credentials)) {
      failsWith(Code.SESSIONCLOSEDREQUIRESASLAUTH, () -> stranger.create().forPath(path));
    }
    equal(null, first.checkExists().forPath(path));
  }

  private static CuratorFramework connect(String credentials) throws Exception {
    var builder = CuratorFrameworkFactory.builder().connectString(server).retryPolicy(new RetryNTimes(3, 100));
    if (credentials != null) builder.authorization("digest", toBytes(credentials));
    CuratorFramework client = builder.build();
    client.start();
    return client;
  }

  private interface Recipe {
    void run(String path) throws Exception;
  }

  private static void run(String name, Recipe recipe) throws InterruptedException {
    Future<?> finished = threads.submit(() -> {
      recipe.run("/" + name);
      return null;
    });
    try {
      finished.get(TIMEOUT_SECONDS, SECONDS);
      System.out.println(name + ": ok");
    } catch (ExecutionException | TimeoutException error) {
      System.out.println(name + ": " + error);
      error.printStackTrace();
    }
  }

  /** Starts `call` in another thread, and checks that it has to wait. */
  private static <T> Future<T> startBlocked(Callable<T> call) throws Exception {
    Future<T> result = threads.submit(call);
    try {
      throw new AssertionError("expected the call to wait, but it returned " + result.get(BLOCKED_MS, MILLISECONDS));
    } catch (TimeoutException expected) {
      return result;
    }
  }

  /** `run` reports a timeout if the value never arrives. */
  private static void becomes(Object expected, Callable<?> actual) throws Exception {
    while (!Objects.equals(expected, actual.call())) Thread.sleep(10);
  }

  private static void equal(Object expected, Object actual) {
    if (!Objects.equals(expected, actual)) throw new AssertionError("expected " + expected + ", got " + actual);
  }

  private static void failsWith(Code code, Callable<?> call) throws Exception {
    try {
      call.call();
    } catch (KeeperException error) {
      equal(code, error.code());
      return;
    }
    throw new AssertionError("expected " + code + ", but the call succeeded");
  }

  private static byte[] toBytes(String text) {
    return text.getBytes(UTF_8);
  }

  private static String toText(byte[] bytes) {
    return new String(bytes, UTF_8);
  }
}
