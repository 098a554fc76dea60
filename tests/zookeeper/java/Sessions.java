import org.apache.zookeeper.AddWatchMode;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.Watcher.Event.KeeperState;

/** Session scenarios. The parent process kills members and pauses this JVM on request. */
final class Sessions {
  private Sessions() {}

  static void endWithTheirEphemerals() throws Exception {
    try (Client watching = Client.connected()) {
      Client leaving = Client.connected();
      leaving.createOpen("/leaving", "", CreateMode.EPHEMERAL);
      while (watching.exists("/leaving", true) == null) Check.equal("NodeCreated /leaving", watching.nextEvent());
      leaving.close();
      Check.equal("NodeDeleted /leaving", watching.nextEvent());
    }
  }

  static void keepWatchesOnAnotherMember() throws Exception {
    try (Client moving = Client.connected()) {
      long session = moving.getSessionId();
      moving.createOpen("/moving", "", CreateMode.PERSISTENT);
      moving.createOpen("/moving/own", "", CreateMode.EPHEMERAL);
      moving.getData("/moving", true, null);
      moving.exists("/moving/later", true);
      moving.getChildren("/moving/own", true);
      moving.addWatch("/moving/stays", moving.watcher(), AddWatchMode.PERSISTENT);
      moving.addWatch("/moving/below", moving.watcher(), AddWatchMode.PERSISTENT_RECURSIVE);
      moving.addAuthInfo("digest", Client.bytes("alice:secret"));
      int former = moving.memberPort();
      ScenarioRunner.injectFault("kill " + former);
      moving.expectState(KeeperState.Disconnected);
      moving.expectState(KeeperState.SyncConnected);
      Check.that("the client moved to another member", moving.memberPort() != former);
      Check.equal(session, moving.getSessionId());
      Check.equal(session, moving.exists("/moving/own", false).getEphemeralOwner());
      Check.equal(2, moving.whoAmI().size());
      try (Client writer = Client.connected()) {
        writer.setData("/moving", Client.bytes("new"), -1);
        Check.equal("NodeDataChanged /moving", moving.nextEvent());
        writer.createOpen("/moving/later", "");
        Check.equal("NodeCreated /moving/later", moving.nextEvent());
        writer.createOpen("/moving/stays", "");
        writer.setData("/moving/stays", Client.bytes("new"), -1);
        Check.equal("NodeCreated /moving/stays", moving.nextEvent());
        Check.equal("NodeDataChanged /moving/stays", moving.nextEvent());
        writer.createOpen("/moving/below", "");
        writer.createOpen("/moving/below/child", "");
        Check.equal("NodeCreated /moving/below", moving.nextEvent());
        Check.equal("NodeCreated /moving/below/child", moving.nextEvent());
        writer.delete("/moving/own", -1);
        Check.equal("NodeDeleted /moving/own", moving.nextEvent());
      }
    }
  }

  static void expireWithoutHeartbeats() throws Exception {
    Client sleeping = Client.connected();
    sleeping.createOpen("/sleeping", "", CreateMode.EPHEMERAL);
    ScenarioRunner.injectFault("pause /sleeping");
    sleeping.expectState(KeeperState.Expired);
    Check.equal(false, sleeping.getState().isAlive());
    sleeping.close();
    try (Client awake = Client.connected()) {
      awake.syncAndWait();
      Check.equal(null, awake.exists("/sleeping", false));
    }
  }
}
