#!/usr/bin/env bash
# With its sample configuration, ZooKeeper lets two clients hold one lock for seconds.
#
# Client A holds a lock through a follower, which is then partitioned from the other two servers. They expire A's session
# after its 4 s timeout and grant the lock to client B. The follower keeps serving A until the leader has been silent for
# syncLimit x tickTime, which is 10 s. So A is in the state CONNECTED and can still read its lock znode while B also holds
# the lock.
#
# One would expect a connected client to have a live session, and servers to reject a session timeout that is too short
# for their other settings. But they accept 2 x tickTime, regardless of syncLimit.
#
# Workaround: set minSessionTimeout to at least twice syncLimit x tickTime. Slightly more than once is not enough: an idle
# client pings every third of its timeout, and the timeout counts from the last ping that reached the leader. (With 6 s
# sessions, tickTime=1000, syncLimit=5 and a partition just before a ping, both held the lock in 1 of 8 runs.)
#
# Observed with ZooKeeper 3.9.6 and kazoo 2.11.0, in seconds after the partition:
#
#                                                        B holds it   A is warned   both hold
#   tickTime=2000 syncLimit=5                                   3.6           9.2         5.6
#   tickTime=1000 syncLimit=2 minSessionTimeout=4000            3.3           1.6         0.0
#
# Sources: ZooKeeper Administrator's Guide (tickTime, syncLimit, minSessionTimeout), conf/zoo_sample.cfg, and ZooKeeper
# Recipes and Solutions (Locks).
#
# Needs Linux (all of 127.0.0.0/8 is loopback), Java 11, Maven, and Python 3.9 with pip. Takes about a minute.
set -euo pipefail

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

cat >"$directory/measure.py" <<'PYTHON'
import asyncio
import logging
import pathlib
import queue
import signal
import socket
import subprocess
import tempfile
import threading
import time

from kazoo.client import KazooClient

DIRECTORY = pathlib.Path(__file__).parent
SERVERS = (1, 2, 3)
CLIENT_PORT, QUORUM_PORT, ELECTION_PORT = 12181, 12888, 13888
SESSION_S = 4
cut_off = set()


def address(server, seen_by=None):
    """Returns a server's address, or that of the relay through which `seen_by` reaches it."""
    return f"127.0.{seen_by or server}.{server}"


async def pass_on(reader, writer, ends):
    """Copies bytes. Across the partition, silently drops both data and the connection's close."""
    while data := await reader.read(65536):
        if cut_off.isdisjoint(ends):
            writer.write(data)
    if cut_off.isdisjoint(ends):
        writer.close()


async def relay(source, target, port):
    async def carry(reader, writer):
        try:
            answers, requests = await asyncio.open_connection(address(target), port)
        except OSError:  # The server has not started yet.
            return writer.close()
        ways = pass_on(reader, requests, {source, target}), pass_on(answers, writer, {source, target})
        await asyncio.gather(*ways, return_exceptions=True)

    async with await asyncio.start_server(carry, address(target, source), port) as listener:
        await listener.serve_forever()


async def relay_all():
    pairs = [(source, target) for source in SERVERS for target in SERVERS if source != target]
    await asyncio.gather(*(relay(*pair, port) for pair in pairs for port in (QUORUM_PORT, ELECTION_PORT)))


def start(server, settings):
    data = pathlib.Path(tempfile.mkdtemp(dir=DIRECTORY))
    (data / "myid").write_text(str(server))
    (data / "hosts").write_text("".join(f"{address(other, server)} server-{other}\n" for other in SERVERS))
    lines = [
        *settings.split(),
        "initLimit=10",
        f"dataDir={data}",
        f"clientPort={CLIENT_PORT}",
        f"clientPortAddress={address(server)}",
        "admin.enableServer=false",
        *(f"server.{other}=server-{other}:{QUORUM_PORT}:{ELECTION_PORT}" for other in SERVERS),
    ]
    (data / "zoo.cfg").write_text("\n".join(lines))
    options = [
        "-Xmx128m",
        f"-Djdk.net.hosts.file={data}/hosts",
        "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
        "-Dorg.slf4j.simpleLogger.log.org.apache.zookeeper.server.quorum.LearnerHandler=off",  # It logs the partition.
    ]
    main = "org.apache.zookeeper.server.quorum.QuorumPeerMain"
    return subprocess.Popen(["java", *options, "-cp", f"{DIRECTORY}/jars/*", main, f"{data}/zoo.cfg"])


def mode(server):
    """Returns 'leader', 'follower', or '' while the server is not serving."""
    try:
        with socket.create_connection((address(server), CLIENT_PORT), 1) as connection:
            connection.sendall(b"srvr")
            return connection.makefile().read().partition("Mode: ")[2].strip().split("\n")[0]
    except OSError:
        return ""


def connect(server):
    client = KazooClient(f"{address(server)}:{CLIENT_PORT}", timeout=SESSION_S)
    client.start(30)
    return client


def measure(settings):
    """Returns the seconds from the partition until B has the lock, and until A leaves the state CONNECTED."""
    servers = [start(server, settings) for server in SERVERS]
    clients = []
    try:
        give_up_at = time.monotonic() + 60
        while sorted(modes := [mode(server) for server in SERVERS]) != ["follower", "follower", "leader"]:
            assert time.monotonic() < give_up_at, f"the servers do not come together: {modes}"
            time.sleep(0.2)
        follower, leader = SERVERS[modes.index("follower")], SERVERS[modes.index("leader")]
        clients += connect(follower), connect(leader)
        a, b = clients
        lock = a.Lock("/lock", "A")
        lock.acquire()

        warnings = queue.SimpleQueue()
        a.add_listener(lambda state: warnings.put(time.monotonic()))
        time.sleep(1)
        cut_off.add(follower)
        cut_at = time.monotonic()
        b.Lock("/lock", "B").acquire(timeout=30)
        b_holds_at = time.monotonic()
        if warnings.empty():
            assert lock.is_acquired and a.exists(f"/lock/{lock.node}"), "A can see that it has lost the lock"
        return b_holds_at - cut_at, warnings.get(timeout=30) - cut_at
    finally:
        for client in clients:
            client.stop()
        for server in servers:
            server.terminate()
        for server in servers:
            server.wait()
        cut_off.clear()


def row(settings):
    b_holds_s, a_warned_s = measure(settings)
    both_s = max(0, a_warned_s - b_holds_s)
    print(f"{settings:52}{b_holds_s:12.1f}{a_warned_s:14.1f}{both_s:12.1f}", flush=True)
    return both_s


signal.signal(signal.SIGTERM, signal.default_int_handler)
logging.disable()
threading.Thread(target=asyncio.run, args=(relay_all(),), daemon=True).start()
print(f"{'':52}{'B holds it':>12}{'A is warned':>14}{'both hold':>12}", flush=True)
assert row("tickTime=2000 syncLimit=5") > 2, "no longer so: A is warned in time"
assert row("tickTime=1000 syncLimit=2 minSessionTimeout=4000") == 0, "this does not help any more"
PYTHON
PYTHONPATH="$directory/python" python3 "$directory/measure.py" &
wait $!
