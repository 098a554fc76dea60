#!/bin/bash
# A subscription that nats-server 2.9.10 (Debian 12) accepts while it reloads an unchanged configuration may never be
# announced to routes that open later. The client sees no error, and receives what is published on its own server.
# Subscribing again repairs it. 2.15.3 loses none; pass the path of a nats-server to try it.
#
# A subscription that ends during a reload can hide later ones to its subject, even from open routes. Subscribing again
# does not repair that.
#
# Observed with two servers (the counts vary):
#   from the same server: 0 of 10000 subscriptions get nothing
#   from a server that started later: 245 of 10000 subscriptions get nothing
#   after subscribing again: 0 of 10000 subscriptions get nothing
#   after unsubscribing during reloads: 105 of 10000 subscriptions get nothing
#   after subscribing again: 105 of 10000 subscriptions get nothing
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
if [ $# = 0 ]; then
  apt-get -qq download nats-server=2.9.10-1+b3
  dpkg-deb -x nats-server_*.deb .
fi
timeout 120 python3 - "${1:-usr/sbin/nats-server}" <<'END'
import atexit, json, pathlib, signal, socket, subprocess, sys, time

listeners = [socket.create_server(("127.0.0.1", 0)) for _ in range(4)]
ports = [each.getsockname()[1] for each in listeners]
for each in listeners:
    each.close()

def start(index):
    """Returns the server and a client of it."""
    routes = [f"nats://127.0.0.1:{ports[2]}"] if index else []
    pathlib.Path(f"{index}.conf").write_text(json.dumps({
        "listen": f"127.0.0.1:{ports[index]}",
        "cluster": {"name": "test", "listen": f"127.0.0.1:{ports[2 + index]}", "routes": routes},
        "authorization": {"users": [{"user": "ada", "password": "secret"}]},
    }, indent=1))
    server = subprocess.Popen([sys.argv[1], "-c", f"{index}.conf"], stderr=subprocess.DEVNULL)
    atexit.register(server.kill)
    time.sleep(3)
    client = socket.create_connection(("127.0.0.1", ports[index])).makefile("rwb")
    send(client, 'CONNECT {"user": "ada", "pass": "secret", "verbose": false}')
    return server, client

def send(client, *lines):
    """Returns the subjects of the messages that have arrived."""
    client.write("".join(f"{line}\r\n" for line in [*lines, "PING"]).encode())
    client.flush()
    subjects = set()
    while (words := client.readline().decode().split()) != ["PONG"]:
        assert words[0] != "-ERR", words
        if words[0] == "MSG":
            subjects.add(words[1])
    return subjects

def find_missing(label, publisher):
    time.sleep(1)
    received = send(publisher, *(f"PUB {subject} 1\r\nx" for subject in subjects))
    time.sleep(2)
    missing = set(subjects) - received - send(client)
    print(f"{label}: {len(missing)} of {len(subjects)} subscriptions get nothing")
    return missing

first, client = start(0)
subjects = [f"s{number}" for number in range(10000)]
for number, subject in enumerate(subjects):
    if number % 50 == 0:
        first.send_signal(signal.SIGHUP)
    send(client, f"SUB {subject} {subject}")
assert not find_missing("from the same server", client)
_, remote = start(1)
missing = find_missing("from a server that started later", remote)
assert missing
send(client, *(f"UNSUB {subject}\r\nSUB {subject} {subject}" for subject in missing))
assert not find_missing("after subscribing again", remote)

for number, subject in enumerate(subjects):
    if number % 50 == 0:
        first.send_signal(signal.SIGHUP)
    send(client, f"UNSUB {subject}")
time.sleep(1)
send(client, *(f"SUB {subject} {subject}" for subject in subjects))
missing = find_missing("after unsubscribing during reloads", remote)
send(client, *(f"UNSUB {subject}\r\nSUB {subject} {subject}" for subject in missing))
assert find_missing("after subscribing again", remote)
END
