#!/usr/bin/env bash
# One start of ZooKeeper without extendedTypesEnabled deletes the TTL znodes of its snapshot for good.
#
# The setting is off by default, and is needed to create TTL znodes. One would expect that turning it off, or forgetting it
# on a new host, refuses new ones and leaves the existing ones alone, or that the server refuses to start. But a TTL is
# stored in the field of an ephemeral's owner. Without the setting it is read as a session id, and a starting server
# deletes the ephemerals of unknown sessions. Turning the setting on again does not bring them back.
#
# Observed with a standalone ZooKeeper 3.10.0, for a znode with a TTL of one day:
#
#   restart with extendedTypesEnabled=true:  [plain, ttl, zookeeper]
#   restart with extendedTypesEnabled=false: [plain, zookeeper]
#   restart with extendedTypesEnabled=true:  [plain, zookeeper]
#
# Needs Java 17, Maven and Python 3. Takes under a minute.
set -euo pipefail

directory=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$directory"' EXIT

# ZooKeeper needs the last two dependencies at run time, but does not pull them in.
cat >"$directory/pom.xml" <<'XML'
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>finding</groupId>
  <artifactId>finding</artifactId>
  <version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.zookeeper</groupId><artifactId>zookeeper</artifactId><version>3.10.0</version></dependency>
    <dependency><groupId>io.dropwizard.metrics</groupId><artifactId>metrics-core</artifactId><version>4.1.12.1</version></dependency>
    <dependency><groupId>org.xerial.snappy</groupId><artifactId>snappy-java</artifactId><version>1.1.10.5</version></dependency>
  </dependencies>
</project>
XML
mvn -q -B -f "$directory/pom.xml" dependency:copy-dependencies -DoutputDirectory="$directory/jars"

cd "$directory"
cat >Client.java <<'JAVA'
import org.apache.zookeeper.*;

public class Client {
  public static void main(String[] args) throws Exception {
    try (var client = new ZooKeeper(args[0], 10_000, event -> {})) {
      if (client.exists("/plain", false) == null) {
        var acl = ZooDefs.Ids.OPEN_ACL_UNSAFE;
        client.create("/plain", null, acl, CreateMode.PERSISTENT);
        client.create("/ttl", null, acl, CreateMode.PERSISTENT_WITH_TTL, null, 86_400_000);
      }
      System.out.println(new java.util.TreeSet<>(client.getChildren("/", false)));
    }
  }
}
JAVA
javac -proc:none -cp 'jars/*' Client.java 2>/dev/null
port=$(python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
printf '%s\n' "dataDir=$directory/data" "clientPort=$port" clientPortAddress=127.0.0.1 admin.enableServer=false >zoo.cfg

# Starts the server with this value of the setting, lists the root into $children, and stops the server.
list_root() {
  java -Dzookeeper.extendedTypesEnabled="$1" -cp 'jars/*' org.apache.zookeeper.server.ZooKeeperServerMain ./zoo.cfg &>>log &
  until timeout 2 bash -c "exec 3<>/dev/tcp/127.0.0.1/$port; echo srvr >&3; grep -q Mode: <&3" 2>/dev/null; do
    kill -0 $!
    sleep 0.5
  done
  children=$(java -cp '.:jars/*' Client "127.0.0.1:$port" 2>>log | grep '^\[.*zookeeper\]$')
  kill $!
  wait $! || true
}

list_root true
observed=
for setting in true false true; do
  list_root $setting
  printf 'restart with extendedTypesEnabled=%-6s %s\n' $setting: "$children"
  observed+=$children
done
[[ $observed == '[plain, ttl, zookeeper][plain, zookeeper][plain, zookeeper]' ]]
