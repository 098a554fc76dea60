#!/bin/bash
# Node 26.15.1 merges HTTP chunks at both ends. Its server sends all `response.write` calls of one tick as one chunk,
# although nothing called `cork`, and its client emits one `data` event for chunks that arrive together. HTTP allows both,
# but a program that parses each event as one message stops working when either end is upgraded from Node 24.
#
# Observed `data` events for write('one') and write('two'):
#   server 24.21.0, client 24.21.0: one two
#   server 24.21.0, client 26.15.1: onetwo
#   server 26.15.1, client 24.21.0: onetwo
#   server 26.15.1, client 26.15.1: onetwo
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
for version in 24.21.0 26.15.1; do
  npm install --silent --no-audit --no-fund --prefix $version "node-linux-$(node -p process.arch)@$version"
done

cat > server.js <<'END'
const server = require('node:http').createServer((_, response) => {
  response.write('one');
  response.write('two');
  setImmediate(() => response.end(() => server.close()));
});
server.listen(0, '127.0.0.1', () => console.log(`http://127.0.0.1:${server.address().port}`));
END
cat > client.js <<'END'
require('node:http').get(process.argv[2], { agent: false }, (response) => {
  const events = [];
  response.on('data', (data) => events.push(data)).on('end', () => console.log(events.join(' ')));
});
END
run() { "$1"/node_modules/node-linux-*/bin/node "${@:2}"; }
observed=
for server in 24.21.0 26.15.1; do
  for client in 24.21.0 26.15.1; do
    events=$(run $server server.js | { read -r url; run $client client.js "$url"; })
    echo "server $server, client $client: $events"
    observed+="$events,"
  done
done
[[ $observed == 'one two,onetwo,onetwo,onetwo,' ]]
