#!/usr/bin/env bash
# kazoo 2.8 loses its session, and with it its locks, while it receives a steady stream of watch events.
#
# One would expect a client to ping whenever it has sent nothing for a while. kazoo 2.8 pings only when it has neither sent
# nor received anything, and a server renews a session only when it hears from the client. So a lock holder that merely
# listens, with an event every half second, expires on a healthy server. Debian 12 ships this version.
#
# Observed with a standalone ZooKeeper 3.10.0, kazoo's default timeout of 10 s, and 20 s of events:
#
#   kazoo 2.8.0: session lost
#   kazoo 2.10.0: session kept
#
# Needs Java 17, Maven, and Python 3.11 or earlier with pip. Takes about a minute.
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
cat >listen.py <<'PYTHON'
import sys, time
from kazoo.client import KazooClient, KazooState

listener, writer = KazooClient(sys.argv[1]), KazooClient(sys.argv[1])
listener.start()
writer.start()
states = []
listener.add_listener(states.append)
paths = [f'/{sys.argv[2]}-{index}' for index in range(40)]
for path in paths:
    listener.exists(path, watch=lambda event: None)
for path in paths:
    time.sleep(0.5)
    writer.create(path)
print('lost' if KazooState.LOST in states else 'kept')
PYTHON
port=$(python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
printf '%s\n' "dataDir=$directory/data" "clientPort=$port" clientPortAddress=127.0.0.1 admin.enableServer=false \
  tickTime=2000 >zoo.cfg
java -cp 'jars/*' org.apache.zookeeper.server.ZooKeeperServerMain ./zoo.cfg &>log &

observed=
for version in 2.8.0 2.10.0; do
  python3 -m pip install --quiet --target "kazoo-$version" "kazoo==$version" six==1.16.0 &>>log
  outcome=$(PYTHONPATH="kazoo-$version" python3 listen.py "127.0.0.1:$port" "$version" 2>>log)
  echo "kazoo $version: session $outcome"
  observed+="$outcome "
done
[[ $observed == 'lost kept ' ]]
