#!/usr/bin/env bash
# kazoo stays CONNECTED to a server that no longer answers, for as long as the application sends requests.
#
# One would expect it to give up after two thirds of the session timeout without a reply, as the Java client does. But it
# gives up only after an unanswered ping, and each request postpones both the ping and that check. So a lock holder that
# retries its requests is not warned, although its session has expired.
#
# Observed with kazoo 2.11.0 and a timeout of 4 s, 12 s after the server's last byte:
#
#   idle client: SUSPENDED
#   client with two requests a second: CONNECTED
#
# Needs Python 3.9 with pip. Takes about 20 seconds.
set -euo pipefail

directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
python3 -m pip install --quiet --target "$directory" kazoo==2.11.0

PYTHONPATH="$directory" python3 - <<'PYTHON'
import logging, socket, struct, time
from kazoo.client import KazooClient

TIMEOUT_MS = 4000
CONNECT_RESPONSE = struct.pack('!iiqi16s?', 0, TIMEOUT_MS, 1, 16, b'', False)
connections = []


def connect():
    """Returns a client whose server has answered the handshake, and answers nothing else."""
    with socket.create_server(('127.0.0.1', 0)) as server:
        client = KazooClient(f'127.0.0.1:{server.getsockname()[1]}', timeout=TIMEOUT_MS / 1000)
        connected = client.start_async()
        connections.append(server.accept()[0])
    connections[-1].sendall(struct.pack('!i', len(CONNECT_RESPONSE)) + CONNECT_RESPONSE)
    assert connected.wait(10)
    return client


logging.disable()
idle, busy = connect(), connect()
for _ in range(24):
    busy.exists_async('/')
    time.sleep(0.5)
print('idle client:', idle.state)
print('client with two requests a second:', busy.state)
assert (idle.state, busy.state) == ('SUSPENDED', 'CONNECTED')
PYTHON
