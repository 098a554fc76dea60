#!/bin/bash
# When a reload disconnects a client of nats-server 2.9.10 (Debian 12) because its password has changed, the server stops
# announcing that client's subjects to its routes. The client logs in again and subscribes without an error, but receives
# only what is published on its own server. Queue groups and other subjects work. 2.15.3 delivers everything.
#
# Observed with two servers:
#   before the reload, from the other server: plain queue
#   after the reload, from the other server: queue new
#   after the reload, from the same server: plain queue new
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
apt-get -qq download nats-server=2.9.10-1+b3
dpkg-deb -x nats-server_*.deb .
timeout 120 python3 - usr/sbin/nats-server <<'END'
import atexit, json, pathlib, signal, socket, subprocess, sys, time

listeners = [socket.create_server(("127.0.0.1", 0)) for _ in range(4)]
ports = [each.getsockname()[1] for each in listeners]
for each in listeners:
    each.close()

def configure(index, password):
    routes = [f"nats://127.0.0.1:{ports[2]}"] if index else []
    pathlib.Path(f"{index}.conf").write_text(json.dumps({
        "listen": f"127.0.0.1:{ports[index]}",
        "cluster": {"name": "test", "listen": f"127.0.0.1:{ports[2 + index]}", "routes": routes},
        "authorization": {"users": [{"user": "ada", "password": password}]},
    }, indent=1))

def start(index):
    configure(index, "old")
    server = subprocess.Popen([sys.argv[1], "-c", f"{index}.conf"], stderr=subprocess.DEVNULL)
    atexit.register(server.kill)
    return server

def send(client, *lines):
    """Returns the subjects of the messages that have arrived."""
    client.write("".join(f"{line}\r\n" for line in [*lines, "PING"]).encode())
    client.flush()
    subjects = []
    while (words := client.readline().decode().split()) != ["PONG"]:
        assert words[0] != "-ERR", words
        if words[0] == "MSG":
            subjects.append(words[1])
    return " ".join(subjects)

def connect(index, password, *lines):
    client = socket.create_connection(("127.0.0.1", ports[index])).makefile("rwb")
    send(client, "CONNECT " + json.dumps({"user": "ada", "pass": password}), *lines)
    return client

def deliver(label, publisher, subscriber):
    time.sleep(2)
    send(publisher, *(f"PUB {subject} 1\r\nx" for subject in ["plain", "queue", "new"]))
    time.sleep(2)
    received = send(subscriber)
    print(f"{label}: {received}")
    return received

first, _ = start(0), start(1)
time.sleep(4)
remote = connect(1, "old")
client = connect(0, "old", "SUB plain 1", "SUB queue group 2")
assert deliver("before the reload, from the other server", remote, client) == "plain queue"
configure(0, "new")
first.send_signal(signal.SIGHUP)
client.read()
client = connect(0, "new", "SUB plain 1", "SUB queue group 2", "SUB new 3")
assert deliver("after the reload, from the other server", remote, client) == "queue new"
assert deliver("after the reload, from the same server", connect(0, "new"), client) == "plain queue new"
END
