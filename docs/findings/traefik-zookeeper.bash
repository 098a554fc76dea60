# Sourced by the findings about Traefik: installs it and kazoo in $directory, and starts ZooKeeper on $zookeeper_port.
directory=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$directory"' EXIT

# ZooKeeper needs the last three dependencies at run time, but does not pull them in.
cat >"$directory/pom.xml" <<'XML'
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>finding</groupId>
  <artifactId>finding</artifactId>
  <version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.zookeeper</groupId><artifactId>zookeeper</artifactId><version>3.9.6</version></dependency>
    <dependency><groupId>io.dropwizard.metrics</groupId><artifactId>metrics-core</artifactId><version>4.1.12.1</version></dependency>
    <dependency><groupId>org.xerial.snappy</groupId><artifactId>snappy-java</artifactId><version>1.1.10.5</version></dependency>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>2.0.13</version></dependency>
  </dependencies>
</project>
XML
mvn -q -B -f "$directory/pom.xml" dependency:copy-dependencies -DoutputDirectory="$directory/jars"
pip install -qq --target "$directory/python" kazoo==2.11.0
micromamba create -y -q -p "$directory/traefik" --override-channels -c conda-forge traefik==3.7.1

free_port() { python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])'; }
zookeeper_port=$(free_port)
printf '%s\n' "dataDir=$directory/data" "clientPort=$zookeeper_port" clientPortAddress=127.0.0.1 \
  admin.enableServer=false >"$directory/zoo.cfg"
java -cp "$directory/jars/*" org.apache.zookeeper.server.ZooKeeperServerMain "$directory/zoo.cfg" &>"$directory/log" &
