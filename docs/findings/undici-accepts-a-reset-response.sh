#!/bin/bash
# undici 8.12.4, and `fetch` in Node 24.21.0, return a truncated body as complete if the response has no length and its
# connection is reset. RFC 9112, section 8, counts such a response as complete only if the connection reported no error.
# `node:http` emits ECONNRESET on the request.
#
# Observed for a server that sends "begun" and then resets the connection:
#   undici: begun
#   fetch: begun
#   node:http: ECONNRESET
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
npm install --silent --no-audit --no-fund --prefix . "node-linux-$(node -p process.arch)@24.21.0" undici@8.12.4

cat > main.mjs <<'END'
import { once } from 'node:events';
import { get } from 'node:http';
import { createServer } from 'node:net';
import { request } from 'undici';

let accepted;
const server = createServer((socket) => {
  accepted = socket.once('data', () => socket.write('HTTP/1.0 200 OK\r\n\r\nbegun'));
});
await once(server.listen(0, '127.0.0.1'), 'listening');
const url = `http://127.0.0.1:${server.address().port}`;
async function resetAndReport(name, body) {
  accepted.resetAndDestroy();
  console.log(`${name}: ${await body.catch((error) => error.code ?? error.message)}`);
}
await resetAndReport('undici', (await request(url)).body.text());
await resetAndReport('fetch', (await fetch(url)).text());
const plain = get(url);
await once(plain, 'response');
await resetAndReport('node:http', once(plain, 'close'));
process.exit();
END
node_modules/node-linux-*/bin/node main.mjs | tee observed
[[ $(< observed) == $'undici: begun\nfetch: begun\nnode:http: ECONNRESET' ]]
