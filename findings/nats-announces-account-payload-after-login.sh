#!/bin/bash
# nats-server announces an account's max_payload only after the PONG that completes the login. A client that reads
# the limit when its handshake ends has the higher one of the server.
# The same with 2.9.10 (Debian 12) and 2.15.3; pass the path of a nats-server to try another.
#
# Observed:
#   ['INFO 1048576', 'PONG', 'INFO 65536']
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
if [ $# = 0 ]; then
  apt-get -qq download nats-server=2.9.10-1+b3
  dpkg-deb -x nats-server_*.deb .
fi
echo 'accounts: { APP: { users: [{ user: ada, password: secret }], limits: { max_payload: 65536 } } }' >nats.conf
timeout 30 python3 - "${1:-usr/sbin/nats-server}" <<'END'
import atexit, json, socket, subprocess, sys

with socket.create_server(("127.0.0.1", 0)) as listener:
    port = listener.getsockname()[1]
command = [sys.argv[1], "-c", "nats.conf", "-a", "127.0.0.1", "-p", str(port)]
server = subprocess.Popen(command, stderr=subprocess.PIPE)
atexit.register(server.kill)
next(line for line in server.stderr if b"Server is ready" in line)
client = socket.create_connection(("127.0.0.1", port), timeout=10).makefile("rwb")

def read():
    line = client.readline().decode().strip()
    return f"INFO {json.loads(line[5:])['max_payload']}" if line.startswith("INFO") else line

seen = [read()]
client.write(b'CONNECT {"user": "ada", "pass": "secret", "verbose": false, "protocol": 1}\r\nPING\r\n')
client.flush()
seen += [read(), read()]
print(seen)
assert seen == ["INFO 1048576", "PONG", "INFO 65536"]
END
