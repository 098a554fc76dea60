#!/usr/bin/env bash
# Of the SRV records that share a target, HAProxy's `server-template` uses two.
#
# One would expect a server for each record, because their ports differ. Or else one for each host, because by default
# HAProxy avoids two servers with one address. It is two: the target's address in the additional section is attached to
# only one record, and the others resolve the target themselves, where all but one lose to the rule against duplicates.
# They stay in maintenance, although the answer is complete.
#
# Workaround: `resolve-opts allow-dup-ip`, or a DNS server that repeats the address for each SRV record.
#
# Observed with HAProxy 2.6.12 (Debian 12's haproxy 2.6.12-1+deb12u4) and dnslib 0.9.26, for five ports of one host:
#
#   address once: 2 of 5
#   no address: 1 of 5
#   address for each record: 5 of 5
#   address once, with allow-dup-ip: 5 of 5
#
# Needs Debian 12 on amd64 with apt's package lists, and Python 3 with pip. Takes about 30 s.
set -euo pipefail

directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
apt-get download -qq -o APT::Sandbox::User="$(id -un)" haproxy=2.6.12-1+deb12u4 \
  liblua5.3-0 libopentracing-c-wrapper0 libopentracing1
for package in *.deb; do dpkg -x "$package" .; done
pip install -qq --target python dnslib==0.9.26

LD_LIBRARY_PATH=usr/lib/x86_64-linux-gnu PYTHONPATH=python python3 - <<'PYTHON'
import csv
import socket
import subprocess
import time

from dnslib import QTYPE, RR
from dnslib.server import DNSLogger, DNSServer

ADDRESS = RR.fromZone("host.example. 60 A 127.0.0.1")
# The label, the copies of the address in the additional section, HAProxy's option, and the expected servers.
CASES = [
    ("address once", 1, "", 2),
    ("no address", 0, "", 1),
    ("address for each record", 5, "", 5),
    ("address once, with allow-dup-ip", 1, "resolve-opts allow-dup-ip", 5),
]


class Resolver:
    def resolve(self, request, handler):
        reply, name = request.reply(), request.q.qname
        if request.q.qtype == QTYPE.A:
            reply.add_answer(*ADDRESS)
        if request.q.qtype == QTYPE.SRV:
            for port in range(8001, 8006):
                reply.add_answer(*RR.fromZone(f"{name} 60 SRV 1 1 {port} host.example."))
            reply.add_ar(*ADDRESS * CASES[int(name.label[0][len("_case"):])][1])
        return reply


server = DNSServer(Resolver(), "127.0.0.1", 0, logger=DNSLogger(logf=lambda _: None))
server.start_thread()
with open("haproxy.cfg", "w") as file:
    print("global\n stats socket unix@./stats\nresolvers dns", file=file)
    print(f" nameserver a 127.0.0.1:{server.server.server_address[1]}", file=file)
    for at, (_, _, option, _) in enumerate(CASES):
        print(f"backend {at}\n server-template s 5 _case{at}._tcp.example resolvers dns init-addr none {option}", file=file)

haproxy = subprocess.Popen(["usr/sbin/haproxy", "-q", "-db", "-f", "haproxy.cfg"])
try:
    time.sleep(20)
    stats = socket.socket(socket.AF_UNIX)
    stats.connect("stats")
    stats.send(b"show stat\n")
    rows = list(csv.DictReader(stats.makefile()))
finally:
    haproxy.kill()
counts = [sum(row["# pxname"] == str(at) and row["status"] == "no check" for row in rows) for at in range(len(CASES))]
for (label, *_), count in zip(CASES, counts):
    print(f"{label}: {count} of 5")
assert counts == [case[-1] for case in CASES]
PYTHON
