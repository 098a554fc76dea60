import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.WatchedEvent;
import org.apache.zookeeper.Watcher;
import org.apache.zookeeper.ZooDefs.Ids;
import org.apache.zookeeper.ZooKeeper;

/** A connected ZooKeeper client that queues its watch events. */
final class Client extends ZooKeeper {
  static final int TIMEOUT_MS = 6000;
  private static final int WAIT_SECONDS = 60;

  private final EventQueue eventQueue;

  private Client(String servers, EventQueue eventQueue) throws IOException {
    super(servers, TIMEOUT_MS, eventQueue);
    this.eventQueue = eventQueue;
  }

  static Client connected() throws Exception {
    return connected("");
  }

  /** Connects with a chroot, which must already exist. */
  static Client connected(String chroot) throws Exception {
    Client client = new Client(ScenarioRunner.servers() + chroot, new EventQueue());
    client.expectState(Watcher.Event.KeeperState.SyncConnected);
    return client;
  }

  /** Returns the next watch event, such as "NodeCreated /path". */
  String nextEvent() throws InterruptedException {
    return next(eventQueue.events);
  }

  /** Waits for a connection state, and skips the states before it. */
  void expectState(Watcher.Event.KeeperState state) throws InterruptedException {
    while (!next(eventQueue.states).equals(state.toString())) {}
  }

  int memberPort() {
    return ((InetSocketAddress) testableRemoteSocketAddress()).getPort();
  }

  void createOpen(String path, String data) throws Exception {
    createOpen(path, data, CreateMode.PERSISTENT);
  }

  String createOpen(String path, String data, CreateMode mode) throws Exception {
    return create(path, bytes(data), Ids.OPEN_ACL_UNSAFE, mode);
  }

  String read(String path) throws Exception {
    return text(getData(path, false, null));
  }

  /** Calls sync and waits, because this client's member may lag behind the leader. */
  void syncAndWait() throws Exception {
    CompletableFuture<Integer> code = new CompletableFuture<>();
    sync("/", (result, path, context) -> code.complete(result), null);
    Check.equal(0, code.get(WAIT_SECONDS, TimeUnit.SECONDS));
  }

  /** Returns the session's default watcher, which queues events for nextEvent. */
  Watcher watcher() {
    return eventQueue;
  }

  static byte[] bytes(String text) {
    return text.getBytes(StandardCharsets.UTF_8);
  }

  static String text(byte[] data) {
    return new String(data, StandardCharsets.UTF_8);
  }

  private static String next(BlockingQueue<String> queue) throws InterruptedException {
    String next = queue.poll(WAIT_SECONDS, TimeUnit.SECONDS);
    if (next == null) throw new AssertionError("timed out waiting for an event");
    return next;
  }

  private static final class EventQueue implements Watcher {
    private final BlockingQueue<String> events = new LinkedBlockingQueue<>();
    private final BlockingQueue<String> states = new LinkedBlockingQueue<>();

    @Override
    public void process(WatchedEvent event) {
      if (event.getType() == Event.EventType.None) states.add(event.getState().toString());
      else events.add(event.getType() + " " + event.getPath());
    }
  }
}
