import java.util.Arrays;
import java.util.concurrent.ThreadLocalRandom;
import org.apache.zookeeper.ZooKeeper;

/**
 * A closed-loop load through the asynchronous API of ZooKeeper's client.
 *
 * Arguments: SERVERS PARENT get|set PATHS VALUE_BYTES CONNECTIONS OUTSTANDING SECONDS. Prints
 * "measuring" after the warm-up, then the result as JSON, and exits when stdin is closed.
 */
public class JavaLoad {
  static final int WARM_UP_MS = 5000;
  static String[] paths;
  static byte[] value;
  static boolean isWrite;
  static long startNs = Long.MAX_VALUE;
  static long[] repliesBySecond;
  static long[] latenciesNs = new long[1 << 20];
  static int replies;
  static int errors;

  public static void main(String[] args) throws Exception {
    String[] servers = args[0].split(",");
    isWrite = args[2].equals("set");
    paths = new String[Integer.parseInt(args[3])];
    Arrays.setAll(paths, index -> args[1] + "/" + ("" + (10_000_000_000L + index)).substring(1));
    value = "x".repeat(Integer.parseInt(args[4])).getBytes();
    repliesBySecond = new long[Integer.parseInt(args[7])];
    ZooKeeper[] clients = new ZooKeeper[Integer.parseInt(args[5])];
    for (int index = 0; index < clients.length; index++) {
      clients[index] = new ZooKeeper(servers[index % servers.length], 30_000, event -> {});
      clients[index].exists("/", false);
    }
    for (ZooKeeper client : clients)
      for (int index = 0; index < Integer.parseInt(args[6]); index++) send(client);
    Thread.sleep(WARM_UP_MS);
    synchronized (JavaLoad.class) {
      startNs = System.nanoTime();
    }
    System.out.println("measuring");
    Thread.sleep(repliesBySecond.length * 1000L);
    System.out.println(summarize());
    System.in.read();
    System.exit(0);
  }

  static void send(ZooKeeper client) {
    String path = paths[ThreadLocalRandom.current().nextInt(paths.length)];
    long sentNs = System.nanoTime();
    if (isWrite) client.setData(path, value, -1, (code, p, c, stat) -> onReply(client, sentNs, code), null);
    else client.getData(path, false, (code, p, c, data, stat) -> onReply(client, sentNs, code), null);
  }

  static void onReply(ZooKeeper client, long sentNs, int code) {
    if (record(sentNs, code)) send(client);
  }

  /** Returns false once the measurement is over. */
  static synchronized boolean record(long sentNs, int code) {
    long nowNs = System.nanoTime();
    if (nowNs < startNs) return true;
    int second = (int) ((nowNs - startNs) / 1_000_000_000L);
    if (second >= repliesBySecond.length) return false;
    if (code != 0) {
      errors++;
      return true;
    }
    repliesBySecond[second]++;
    if (replies == latenciesNs.length) latenciesNs = Arrays.copyOf(latenciesNs, 2 * replies);
    latenciesNs[replies++] = nowNs - sentNs;
    return true;
  }

  static synchronized String summarize() {
    Arrays.sort(latenciesNs, 0, replies);
    return "{\"perSecond\":" + replies / repliesBySecond.length
        + ",\"worstSecond\":" + Arrays.stream(repliesBySecond).min().getAsLong()
        + ",\"p50Ms\":" + percentileMs(0.5)
        + ",\"p99Ms\":" + percentileMs(0.99)
        + ",\"p999Ms\":" + percentileMs(0.999)
        + ",\"errors\":" + errors + "}";
  }

  static double percentileMs(double share) {
    return latenciesNs[(int) (share * replies)] / 1e6;
  }
}
