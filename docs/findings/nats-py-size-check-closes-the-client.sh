#!/bin/bash
# nats-py checks a message's size before it sends it, but leaves out the headers, and never learns an account's lower
# limit. The server then refuses the message, and the client closes for good, although it may reconnect without limit.
# Expected: MaxPayloadError in all three cases, or at least a reconnection.
#
# Observed with nats-py 2.17.0 and nats-server 2.9.10 (Debian 12); pass the path of a nats-server to try another:
#   beyond the server's limit: MaxPayloadError, connected
#   beyond it only with a header: published, closed
#   beyond the account's limit: published, closed
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
if [ $# = 0 ]; then
  apt-get -qq download nats-server=2.9.10-1+b3
  dpkg-deb -x nats-server_*.deb .
fi
python3 -m pip install --quiet --target . nats-py==2.17.0 2>/dev/null
cat >nats.conf <<'END'
max_payload: 4096
accounts: {
  PLAIN: { users: [{ user: plain, password: secret }] }
  SMALL: { users: [{ user: small, password: secret }], limits: { max_payload: 1024 } }
}
END
timeout 60 python3 - "${1:-usr/sbin/nats-server}" <<'END'
import asyncio, atexit, socket, subprocess, sys
import nats, nats.errors

with socket.create_server(("127.0.0.1", 0)) as listener:
    port = listener.getsockname()[1]
command = [sys.argv[1], "-c", "nats.conf", "-a", "127.0.0.1", "-p", str(port)]
server = subprocess.Popen(command, stderr=subprocess.PIPE)
atexit.register(server.kill)
next(line for line in server.stderr if b"Server is ready" in line)

async def publish(what, user, size, headers=None):
    url = f"nats://{user}:secret@127.0.0.1:{port}"
    client = await nats.connect(url, max_reconnect_attempts=-1, reconnect_time_wait=0.1)
    await client.flush()
    try:
        await client.publish("subject", bytes(size), headers=headers)
        outcome = "published"
    except nats.errors.MaxPayloadError:
        outcome = "MaxPayloadError"
    await asyncio.sleep(3)
    outcome += ", closed" if client.is_closed else ", connected"
    print(f"{what}: {outcome}")
    await client.close()
    return outcome

async def main():
    assert await publish("beyond the server's limit", "plain", 4097) == "MaxPayloadError, connected"
    assert await publish("beyond it only with a header", "plain", 4090, {"a": "b"}) == "published, closed"
    assert await publish("beyond the account's limit", "small", 2000) == "published, closed"

asyncio.run(main())
END
