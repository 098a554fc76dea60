"""A steady load on one host: client.py orders|znodes NAME.

It prints the name of each write that was acknowledged, until /mnt/stop-clients exists. Any failure
ends it with a traceback.
"""

import itertools
import os
import sys
import time
from urllib.request import Request, urlopen

from kazoo.client import KazooClient
from kazoo.exceptions import ConnectionLoss, NodeExistsError

PAUSE_SECONDS = 0.25
kind, prefix = sys.argv[1:]


def repeat(write):
    for count in itertools.count():
        if os.path.exists("/mnt/stop-clients"):
            return
        write(f"{prefix}-{count}")
        print(f"{prefix}-{count}")
        time.sleep(PAUSE_SECONDS)


def post_order(name):
    """Tries once. The proxy may not repeat a POST either."""
    headers = {"Authorization": os.environ["TOKEN"]}
    urlopen(Request(f"http://127.0.0.1:8702/{name}", b"", headers), timeout=60).close()


def create_znode(client, name):
    """Repeats a write whose connection was lost, as ZooKeeper's clients must."""
    for attempt in itertools.count():
        try:
            client.create(f"/written/{name}", makepath=True)
            return
        except ConnectionLoss:
            continue
        except NodeExistsError:
            if attempt == 0:
                raise
            return


def write_znodes():
    # A host's coord has one of these ports. kazoo's own pauses would soon outgrow the session.
    client = KazooClient(
        ",".join(f"127.0.0.1:{port}" for port in range(2181, 2186)),
        timeout=30,
        connection_retry={"max_tries": -1, "max_delay": 1},
    )
    client.start()
    client.create(f"/session-{prefix}", ephemeral=True)
    repeat(lambda name: create_znode(client, name))
    assert client.exists(f"/session-{prefix}"), "the session has expired"
    client.stop()


if kind == "orders":
    repeat(post_order)
else:
    write_znodes()
