"""A process that renews a pool's lease while the pool's own process lives, but is silent.

That process may hold the GIL for minutes, or be stopped with Ctrl-Z. It writes one line with what
is needed to connect, and then a byte each second. Until those are missing, this one only reads.
"""

import os
import select
import sys

_SILENCE_SECONDS = 3
PING_SECONDS = 2


def _listen(parent: int, seconds: float) -> bool:
    """Returns whether the pool has written something. Exits if its process has ended."""
    is_readable = bool(select.select([0], [], [], seconds)[0])
    # A fork of that process may still have the pipe.
    if (is_readable and not os.read(0, 4096)) or os.getppid() != parent:
        os._exit(0)
    return is_readable


def _renew(parent: int, line: bytes) -> None:
    """Returns when the pool is back."""
    import asyncio
    import pickle
    from contextlib import suppress

    path, pickled = pickle.loads(bytes.fromhex(line.decode()))
    sys.path[:] = path
    from mesozoo import MesozooError
    from mesozoo._cluster import PendingCluster
    from mesozoo._connection.connector import Connector

    address, options, session = pickle.loads(pickled)

    async def ping() -> None:
        async with PendingCluster(Connector(address, options), address.cluster, 0) as cluster:
            while True:
                with suppress(MesozooError, TimeoutError):
                    async with asyncio.timeout(PING_SECONDS):
                        await cluster.request("session.ping", session, retry_seconds=0)
                if await asyncio.to_thread(_listen, parent, PING_SECONDS):
                    return

    with suppress(MesozooError):
        asyncio.run(ping())


def _main() -> None:
    parent, line = int(sys.argv[1]), sys.stdin.buffer.readline()
    while True:
        if not _listen(parent, _SILENCE_SECONDS):
            _renew(parent, line)


if __name__ == "__main__":
    _main()
