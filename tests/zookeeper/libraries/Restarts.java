import java.util.Scanner;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.RetryUntilElapsed;

/** Curator with its defaults. For each line of input it writes, and prints its connect string. */
public class Restarts {
  public static void main(String[] args) throws Exception {
    CuratorFramework client =
        CuratorFrameworkFactory.newClient(args[0], new RetryUntilElapsed(40_000, 200));
    client.start();
    for (Scanner input = new Scanner(System.in); input.hasNextLine(); ) {
      client.create().orSetData().forPath(input.nextLine());
      System.out.println("uses " + client.getZookeeperClient().getCurrentConnectionString());
    }
  }
}
