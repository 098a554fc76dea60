#!/bin/bash
# Node 24.21.0 reads a header's bytes as Latin-1, but does not always write them back that way. `flushHeaders` encodes them
# as UTF-8, and `Content-Disposition` is decoded as UTF-8 if `Content-Length` precedes it. A proxy that copies `rawHeaders`
# therefore changes a file name, depending on the order of the headers and on when they are sent.
#
# Observed for a file name with the bytes c3 a9:
#   length last: c3a9
#   length first: e9
#   flushed: c383c2a9
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
npm install --silent --no-audit --no-fund --prefix . "node-linux-$(node -p process.arch)@24.21.0"

cat > main.mjs <<'END'
import { once } from 'node:events';
import { createServer } from 'node:http';
import { connect } from 'node:net';
import { buffer } from 'node:stream/consumers';

const length = ['Content-Length', '2'];
const disposition = ['Content-Disposition', 'attachment; filename="\xc3\xa9"'];
const server = createServer();
await once(server.listen(0, '127.0.0.1'), 'listening');
for (const name of ['length last', 'length first', 'flushed']) {
  const client = connect(server.address().port, '127.0.0.1');
  client.write('GET / HTTP/1.0\r\n\r\n');
  const [, response] = await once(server, 'request');
  response.writeHead(200, name === 'length first' ? [...length, ...disposition] : [...disposition, ...length]);
  if (name === 'flushed') response.flushHeaders();
  response.end(Buffer.from('ok'));
  const bytes = await buffer(client);
  console.log(`${name}: ${bytes.toString('hex', bytes.indexOf('"') + 1, bytes.lastIndexOf('"'))}`);
}
server.close();
END
node_modules/node-linux-*/bin/node main.mjs | tee observed
[[ $(< observed) == $'length last: c3a9\nlength first: e9\nflushed: c383c2a9' ]]
