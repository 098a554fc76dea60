#!/usr/bin/env bash
# With its ZooKeeper provider, Traefik drops every route if one znode is deleted while it reads the configuration.
#
# A service is scaled down, one server at a time. Each step is one atomic multi, so the configuration is valid at every
# moment. Meanwhile, a route that has nothing to do with that service answers 404, and Traefik logs no error.
#
# One would expect Traefik to skip the deleted znode, to read again, or to keep its last configuration. But it lists the
# tree one znode at a time, and takes "not found" for any of them to mean that the root is missing, which is an empty
# configuration. The throttling of providers (2 s) then delays the correction.
#
# Workaround: do not delete. Set the server's weight to 0, and reuse its znodes later.
#
# Observed with Traefik 3.7.1, ZooKeeper 3.9.6 and kazoo 2.11.0 (it is a race, so the counts vary):
#
#   set_weight: statuses of the other route: {200: 299}
#   delete: statuses of the other route: {200: 14, 404: 285}
#
# Sources: buildConfiguration in Traefik's pkg/provider/kv/kv.go, and List in github.com/kvtools/zookeeper.
#
# Needs micromamba, Java 11, Maven, and Python 3.9 with pip. Takes about a minute.
set -euo pipefail

source "$(dirname "$0")/traefik-zookeeper.bash"

PYTHONPATH="$directory/python" python3 - "$directory" "127.0.0.1:$zookeeper_port" "127.0.0.1:$(free_port)" <<'PYTHON'
import collections
import http.client
import logging
import subprocess
import sys
import time

from kazoo.client import KazooClient

directory, zookeeper, entry_point = sys.argv[1:]
SERVERS = "/traefik/http/services/shrinking/loadBalancer/servers"
COUNT = 300
logging.disable()
client = KazooClient(zookeeper, connection_retry={"max_tries": -1, "max_delay": 1})
client.start(120)


def request_other_route():
    connection = http.client.HTTPConnection(entry_point)
    try:
        connection.request("GET", "/other")
        return connection.getresponse().status
    except ConnectionError:
        return None
    finally:
        connection.close()


def set_weight(multi, server):
    multi.set_data(f"{server}/weight", b"0")


def delete(multi, server):
    for path in (f"{server}/url", f"{server}/weight", server):
        multi.delete(path)


def scale_down(remove):
    statuses = collections.Counter()
    for index in range(COUNT - 1, 0, -1):
        multi = client.transaction()
        remove(multi, f"{SERVERS}/{index}")
        # Traefik watches only the children of its root.
        multi.create("/traefik/changed")
        multi.delete("/traefik/changed")
        assert not any(isinstance(result, Exception) for result in multi.commit())
        time.sleep(0.03)
        statuses[request_other_route()] += 1
    print(f"{remove.__name__}: statuses of the other route: {dict(statuses)}")
    return statuses


client.create("/traefik/http/routers/other/rule", b"Path(`/other`)", makepath=True)
client.create("/traefik/http/routers/other/service", b"ping@internal")
for index in range(COUNT):
    client.create(f"{SERVERS}/{index}/url", f"http://127.0.0.1:{10000 + index}".encode(), makepath=True)
    client.create(f"{SERVERS}/{index}/weight", b"1")

traefik = subprocess.Popen([
    f"{directory}/traefik/bin/traefik", "--global.checkNewVersion=false", "--ping.manualRouting=true",
    f"--entryPoints.web.address={entry_point}", f"--providers.zookeeper.endpoints={zookeeper}",
])
try:
    deadline = time.monotonic() + 120
    while request_other_route() != 200:
        assert time.monotonic() < deadline, "Traefik has not loaded the route"
        time.sleep(0.5)
    assert set(scale_down(set_weight)) == {200}, "the workaround has failed"
    assert 404 in scale_down(delete), "the behaviour has changed"
finally:
    traefik.kill()
PYTHON
