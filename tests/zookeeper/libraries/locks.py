"""Two kazoo clients contend for one lock. The output is the same as that of Locks.java."""

import os
import sys
import time
from concurrent.futures import Future, ThreadPoolExecutor

from kazoo.client import KazooClient, KazooState

first_servers, second_servers, path, timeout_ms = sys.argv[1:]
released_ns = Future()


def client(servers):
    one = KazooClient(servers, timeout=int(timeout_ms) / 1000)
    one.start()
    return one


def on_state_change(state):
    if state != KazooState.CONNECTED and not released_ns.done():
        released_ns.set_result(time.monotonic_ns())


def acquire_next():
    next_lock.acquire()
    return time.monotonic_ns()


first, second = client(first_servers), client(second_servers)
first.Lock(path).acquire()
first.add_listener(on_state_change)
next_lock = second.Lock(path)
acquired_ns = ThreadPoolExecutor().submit(acquire_next)
# On a busy host, the first client may already have lost its session.
while len(next_lock.contenders()) < 2 and not acquired_ns.done():
    time.sleep(0.01)
print("waits", flush=True)
print("free for", (acquired_ns.result() - released_ns.result()) / 1e6, "ms", flush=True)
# Exit without closing the sessions, because one server does not respond.
os._exit(0)
