#!/usr/bin/env bash
# etcd takes an empty `range_end` for "all keys from this one on", so a read of one key returns every later key.
#
# In proto3, an empty bytes field equals an absent one. etcd's API says that a request without `range_end` concerns one
# key, and that "\0" selects all later keys. But the server tests the decoded field for nil, and an empty field that is
# present is not nil. Go's client and etcd's JSON gateway never send one, but protobuf.js encodes every field that is
# set, and so does Node's gRPC client. A write is encoded again for Raft's log, which drops the field, so a deletion
# with the same arguments deletes one key.
#
# Workaround: leave the field out.
#
# Observed with etcd 3.4.23 (Debian 12's etcd-server 3.4.23-4+b4) and etcd3 1.1.2 from npm, with the keys a, b, c and d:
#
#   read b, without range_end: b
#   read b, with an empty range_end: b,c,d
#   delete b, with an empty range_end: 1 deleted
#
# Needs Debian 12 on amd64 with apt's package lists, Node and Python 3. Takes about 20 s.
set -euo pipefail

directory=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$directory"' EXIT
cd "$directory"
apt-get download -qq -o APT::Sandbox::User="$(id -un)" etcd-server=3.4.23-4+b4
dpkg -x etcd-server_*.deb .
npm install --silent --ignore-scripts --prefix . etcd3@1.1.2

free_url() { python3 -c 'import socket; print("http://%s:%d" % socket.create_server(("127.0.0.1", 0)).getsockname())'; }
url=$(free_url)
usr/bin/etcd --listen-client-urls "$url" --advertise-client-urls "$url" --listen-peer-urls "$(free_url)" &>log &
for _ in {1..60}; do grep -qs 'serving insecure client requests' log && break || sleep 0.5; done

no_proxy=127.0.0.1 node - "$url" <<'JS'
const assert = require('node:assert');
const client = new (require('etcd3').Etcd3)({ hosts: process.argv[2] });

function report(description, actual, expected) {
  console.log(`${description}: ${actual}`);
  assert.equal(actual, expected);
}

(async () => {
  for (const key of 'abcd') await client.put(key).value('x');
  const read = async (request) => (await client.kv.range(request)).kvs.map(({ key }) => key).join();
  const key = Buffer.from('b');
  const empty = { key, range_end: Buffer.alloc(0) };
  report('read b, without range_end', await read({ key }), 'b');
  report('read b, with an empty range_end', await read(empty), 'b,c,d');
  report('delete b, with an empty range_end', `${(await client.kv.deleteRange(empty)).deleted} deleted`, '1 deleted');
  client.close();
})();
JS
