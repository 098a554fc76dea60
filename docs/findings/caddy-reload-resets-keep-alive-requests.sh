#!/usr/bin/env bash
# Caddy's "graceful, zero-downtime" reload fails requests on keep-alive connections.
#
# One would expect a reload that only adds another site to leave the clients of this one alone. But Caddy shuts down
# its HTTP server at each reload, which closes the connections that are between two requests. A request that is
# already on its way gets a reset, and a client cannot safely repeat a POST.
#
# Workaround: do not reload. On-demand TLS and upstreams from placeholders need no change of the configuration.
#
# Observed with Caddy 2.11.2 and Node 20, on a busy machine (the counts vary):
#
#   without reloads: {"200":414}
#   with 20 reloads: {"200":822,"ECONNRESET":160}
#
# Needs micromamba and Node. Takes about half a minute.
set -euo pipefail

directory=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$directory"' EXIT
micromamba create -y -q -p "$directory/caddy" --override-channels -c conda-forge caddy==2.11.2
cd "$directory"

cat >client.mjs <<'JS'
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { Agent, createServer, request } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';

async function findFreePort() {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address();
  server.close();
  return port;
}
const [port, adminPort] = [await findFreePort(), await findFreePort()];
const site = (host) => ({ match: [{ host: [host] }], handle: [{ handler: 'static_response', body: 'ok' }] });
const buildConfig = (other) => JSON.stringify({
  admin: { listen: `127.0.0.1:${adminPort}` },
  apps: { http: { servers: { main: {
    listen: [`127.0.0.1:${port}`],
    automatic_https: { disable: true },
    routes: [site('127.0.0.1'), site(`site-${other}.example`)],
  } } } },
});
const post = (port, path, body, agent) => new Promise((resolve) =>
  request({ host: '127.0.0.1', port, path, agent, method: 'POST', headers: { 'Content-Type': 'application/json' } })
    .on('response', (response) => response.resume().on('end', () => resolve(response.statusCode)))
    .on('error', ({ code }) => resolve(code))
    .end(body));

const caddy = spawn('caddy/bin/caddy', ['run', '--config', '-'], { env: { HOME: process.cwd() }, stdio: ['pipe', 'ignore', 'ignore'] });
process.on('exit', () => caddy.kill());
caddy.stdin.end(buildConfig(0));
while ((await post(port, '/', '{}', false)) !== 200) await sleep(200);

async function measure(label, step) {
  const counts = {};
  let isRunning = true;
  const clients = Array.from({ length: 8 }, async () => {
    const agent = new Agent({ keepAlive: true });
    while (isRunning) {
      const result = await post(port, '/', '{}', agent);
      counts[result] = (counts[result] ?? 0) + 1;
    }
  });
  for (let number = 1; number <= 20; number++) await sleep(200).then(() => step(number));
  isRunning = false;
  await Promise.all(clients);
  console.log(label, JSON.stringify(counts));
  return Object.keys(counts).length > 1;
}
const failsAlone = await measure('without reloads:', () => {});
const failsWithReloads = await measure('with 20 reloads:', (number) => post(adminPort, '/load', buildConfig(number), false));
process.exit(!failsAlone && failsWithReloads ? 0 : 1);
JS
node client.mjs
