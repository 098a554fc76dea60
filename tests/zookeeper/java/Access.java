import java.util.Arrays;
import java.util.List;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException.Code;
import org.apache.zookeeper.ZooDefs.Ids;
import org.apache.zookeeper.ZooDefs.Perms;
import org.apache.zookeeper.data.ACL;
import org.apache.zookeeper.data.ClientInfo;
import org.apache.zookeeper.data.Id;
import org.apache.zookeeper.data.Stat;
import org.apache.zookeeper.server.auth.DigestAuthenticationProvider;

/** ACL and authentication scenarios. */
final class Access {
  private static final byte[] CREDENTIALS = Client.bytes("alice:secret");

  private Access() {}

  static void enforcesAcls() throws Exception {
    try (Client alice = Client.connected();
        Client other = Client.connected()) {
      alice.addAuthInfo("digest", CREDENTIALS);
      alice.create("/access", Client.bytes("alices"), Ids.CREATOR_ALL_ACL, CreateMode.PERSISTENT);
      String id = DigestAuthenticationProvider.generateDigest("alice:secret");
      Check.equal(List.of(new ACL(Perms.ALL, new Id("digest", id))), alice.getACL("/access", new Stat()));
      other.syncAndWait();
      Check.failsWith(Code.NOAUTH, () -> other.read("/access"));
      Check.failsWith(Code.NOAUTH, () -> other.setData("/access", Client.bytes(""), -1));
      Check.failsWith(Code.NOAUTH, () -> other.createOpen("/access/child", ""));
      Check.failsWith(Code.NOAUTH, () -> other.setACL("/access", Ids.OPEN_ACL_UNSAFE, -1));
      Check.failsWith(Code.NOAUTH, () -> other.getACL("/access", new Stat()));
      ACL alices = new ACL(Perms.ALL, new Id("digest", id));
      ACL reading = new ACL(Perms.READ, Ids.ANYONE_ID_UNSAFE);
      Check.equal(1, alice.setACL("/access", Arrays.asList(alices, reading), 0).getAversion());
      other.syncAndWait();
      Check.equal("alices", other.read("/access"));
      Check.equal(new ACL(Perms.ALL, new Id("digest", "alice:x")), other.getACL("/access", new Stat()).get(0));
      Check.failsWith(Code.BADVERSION, () -> alice.setACL("/access", Arrays.asList(alices), 0));
      other.addAuthInfo("digest", CREDENTIALS);
      Check.equal("/access/child", other.createOpen("/access/child", "", CreateMode.PERSISTENT));
      Check.failsWith(Code.INVALIDACL, () -> alice.create("/bad", Client.bytes(""), Arrays.asList(), CreateMode.PERSISTENT));
      ACL nameless = new ACL(Perms.ALL, new Id());
      Check.failsWith(Code.INVALIDACL, () -> alice.create("/bad", Client.bytes(""), Arrays.asList(nameless), CreateMode.PERSISTENT));
      ACL authAcl = new ACL(Perms.ALL, new Id("auth", null));
      alice.create("/access/auth", Client.bytes(""), Arrays.asList(authAcl), CreateMode.PERSISTENT);
      Check.equal(List.of(alices), alice.getACL("/access/auth", new Stat()));
    }
    try (Client anonymous = Client.connected()) {
      Check.failsWith(Code.INVALIDACL, () -> anonymous.create("/bad", Client.bytes(""), Ids.CREATOR_ALL_ACL, CreateMode.PERSISTENT));
      ACL here = new ACL(Perms.ALL, new Id("ip", "127.0.0.1"));
      anonymous.create("/here", Client.bytes("near"), Arrays.asList(here), CreateMode.PERSISTENT);
      Check.equal("near", anonymous.read("/here"));
      anonymous.setACL("/here", Arrays.asList(new ACL(Perms.READ, new Id("ip", "10.0.0.0/8")), new ACL(Perms.ADMIN, Ids.ANYONE_ID_UNSAFE)), -1);
      Check.failsWith(Code.NOAUTH, () -> anonymous.read("/here"));
    }
  }

  static void reportsIdentities() throws Exception {
    try (Client alice = Client.connected()) {
      Check.equal(List.of("ip 127.0.0.1"), names(alice));
      alice.addAuthInfo("digest", CREDENTIALS);
      Check.equal(List.of("digest alice", "ip 127.0.0.1"), names(alice));
    }
  }

  private static List<String> names(Client client) throws Exception {
    return client.whoAmI().stream()
        .map((ClientInfo info) -> info.getAuthScheme() + " " + info.getUser())
        .sorted()
        .toList();
  }
}
