import org.apache.zookeeper.AddWatchMode;
import org.apache.zookeeper.KeeperException.Code;
import org.apache.zookeeper.Watcher.WatcherType;

/** Watch scenarios. To show that an event is not sent, a scenario triggers another one that must arrive next. */
final class Watches {
  private Watches() {}

  static void fireOnce() throws Exception {
    try (Client watching = Client.connected();
        Client writer = Client.connected()) {
      Check.equal(null, watching.exists("/once", true));
      writer.createOpen("/once", "");
      Check.equal("NodeCreated /once", watching.nextEvent());
      watching.getData("/once", true, null);
      watching.getChildren("/once", true);
      writer.createOpen("/once/child", "");
      Check.equal("NodeChildrenChanged /once", watching.nextEvent());
      writer.createOpen("/once/other", "");
      writer.setData("/once", Client.bytes("new"), -1);
      Check.equal("NodeDataChanged /once", watching.nextEvent());
      writer.setData("/once", Client.bytes("newer"), -1);
      writer.delete("/once/child", -1);
      writer.delete("/once/other", -1);
      watching.syncAndWait();
      Check.equal("newer", Client.text(watching.getData("/once", true, null)));
      watching.getChildren("/once", true);
      writer.delete("/once", -1);
      Check.equal("NodeDeleted /once", watching.nextEvent());
      Check.equal(null, watching.exists("/once", true));
      writer.createOpen("/once", "");
      Check.equal("NodeCreated /once", watching.nextEvent());
    }
  }

  static void persist() throws Exception {
    try (Client watching = Client.connected();
        Client writer = Client.connected()) {
      watching.addWatch("/stay", watching.watcher(), AddWatchMode.PERSISTENT);
      writer.createOpen("/stay", "");
      writer.setData("/stay", Client.bytes("1"), -1);
      writer.setData("/stay", Client.bytes("2"), -1);
      writer.createOpen("/stay/child", "");
      writer.createOpen("/stay/child/grandchild", "");
      writer.delete("/stay/child/grandchild", -1);
      writer.delete("/stay/child", -1);
      writer.delete("/stay", -1);
      Check.equal("NodeCreated /stay", watching.nextEvent());
      Check.equal("NodeDataChanged /stay", watching.nextEvent());
      Check.equal("NodeDataChanged /stay", watching.nextEvent());
      Check.equal("NodeChildrenChanged /stay", watching.nextEvent());
      Check.equal("NodeChildrenChanged /stay", watching.nextEvent());
      Check.equal("NodeDeleted /stay", watching.nextEvent());
    }
  }

  static void coverSubtrees() throws Exception {
    try (Client watching = Client.connected();
        Client writer = Client.connected()) {
      watching.addWatch("/below", AddWatchMode.PERSISTENT_RECURSIVE);
      writer.createOpen("/below", "");
      writer.createOpen("/below/child", "");
      writer.createOpen("/below/child/grandchild", "");
      writer.createOpen("/belowstairs", "");
      writer.setData("/below/child/grandchild", Client.bytes("1"), -1);
      writer.delete("/below/child/grandchild", -1);
      writer.delete("/below/child", -1);
      Check.equal("NodeCreated /below", watching.nextEvent());
      Check.equal("NodeCreated /below/child", watching.nextEvent());
      Check.equal("NodeCreated /below/child/grandchild", watching.nextEvent());
      Check.equal("NodeDataChanged /below/child/grandchild", watching.nextEvent());
      Check.equal("NodeDeleted /below/child/grandchild", watching.nextEvent());
      Check.equal("NodeDeleted /below/child", watching.nextEvent());
    }
  }

  static void canBeRemoved() throws Exception {
    try (Client watching = Client.connected();
        Client writer = Client.connected()) {
      writer.createOpen("/away", "");
      watching.syncAndWait();
      watching.getData("/away", true, null);
      watching.getChildren("/away", true);
      watching.removeAllWatches("/away", WatcherType.Data, false);
      Check.equal("DataWatchRemoved /away", watching.nextEvent());
      writer.setData("/away", Client.bytes("unseen"), -1);
      writer.createOpen("/away/child", "");
      Check.equal("NodeChildrenChanged /away", watching.nextEvent());
      Check.failsWith(Code.NOWATCHER, () -> watching.removeAllWatches("/away", WatcherType.Any, false));
      watching.addWatch("/away", watching.watcher(), AddWatchMode.PERSISTENT_RECURSIVE);
      watching.removeWatches("/away", watching.watcher(), WatcherType.Any, false);
      Check.equal("PersistentWatchRemoved /away", watching.nextEvent());
      writer.createOpen("/away/unseen", "");
      watching.exists("/away/last", true);
      writer.createOpen("/away/last", "");
      Check.equal("NodeCreated /away/last", watching.nextEvent());
    }
  }
}
