#!/usr/bin/env bash
# etcd 3.4 cannot bootstrap from `_etcd-server._tcp` records, which its clustering guide uses in the example.
#
# The guide says that etcd looks up `_etcd-server-ssl._tcp` and then `_etcd-server._tcp`, and uses TLS if it finds the
# first. One would expect either record to suffice. But with only the plain one, etcd exits because the other is missing.
# With only the TLS one it starts. `GetDNSClusterNames` returns the error of the first lookup, whatever the second finds.
#
# Workaround: publish `_etcd-server-ssl._tcp`, and use https peer URLs with `--peer-auto-tls`.
#
# Observed with etcd 3.4.23 (Debian 12's etcd-server 3.4.23-4+b4) and dnslib 0.9.26:
#
#   only _etcd-server: error setting up initial cluster: error querying DNS SRV records for _etcd-server-ssl
#   only _etcd-server-ssl: ready to serve client requests
#
# Needs Debian 12 on amd64 with apt's package lists, user namespaces, iproute2, and Python 3 with pip. Takes about 30 s.
set -euo pipefail

if [[ ${1:-} != inside ]]; then
  directory=$(mktemp -d)
  trap 'rm -rf "$directory"' EXIT
  script=$(realpath "$0")
  cd "$directory"
  apt-get download -qq -o APT::Sandbox::User="$(id -un)" etcd-server=3.4.23-4+b4
  dpkg -x etcd-server_*.deb .
  pip install -qq --target python dnslib==0.9.26
  # Go's resolver asks only port 53 of the servers in /etc/resolv.conf.
  unshare --map-root-user --mount --net bash "$script" inside
  exit
fi

trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT
ip link set lo up
echo 'nameserver 127.0.0.1' >resolv.conf
mount --bind resolv.conf /etc/resolv.conf
cat >zone <<'ZONE'
_etcd-server._tcp.plain.example. 60 IN SRV 0 0 2380 member.plain.example.
member.plain.example. 60 IN A 127.0.0.1
_etcd-server-ssl._tcp.tls.example. 60 IN SRV 0 0 2380 member.tls.example.
member.tls.example. 60 IN A 127.0.0.1
ZONE
PYTHONPATH=python python3 -m dnslib.zoneresolver --zone zone --address 127.0.0.1 >/dev/null &
for _ in {1..60}; do getent ahostsv4 member.tls.example >/dev/null && break || sleep 0.5; done

# Arguments: the record's name, the domain, the scheme, and the text that etcd is expected to log.
expect_log() {
  timeout 10 usr/bin/etcd --name a --data-dir "$2" --discovery-srv "$2" --peer-auto-tls \
    --initial-advertise-peer-urls "$3://member.$2:2380" --listen-peer-urls "$3://127.0.0.1:2380" &>log || true
  found=$(grep -m 1 -oF "$4" log) || { cat log; return 1; }
  echo "only $1: $found"
}

expect_log _etcd-server plain.example http \
  'error setting up initial cluster: error querying DNS SRV records for _etcd-server-ssl'
expect_log _etcd-server-ssl tls.example https 'ready to serve client requests'
