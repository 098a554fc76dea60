/** Hosts that have only nats-server 2.9 get the makers' release, or take no part. Needs root. */
import { execFile, execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { ensureNatsServer, hasReloadFaults } from '#supervisor/nats/nats-server.ts';
import { NATS_RELEASE } from '#supervisor/nats/release-download.ts';
import { reservePortOffset } from '../support/nats-server.ts';
import { latestNats } from './latest-nats.ts';

const root = resolve(import.meta.dirname, '../..');

/** Resolves with the URL of a mirror that has the real program, while the file `flag` exists. */
async function serveRelease(flag: string) {
  const name = `nats-server-v${NATS_RELEASE}-linux-${process.arch.replace('x64', 'amd64')}`;
  const archive = execFileSync(
    'tar',
    ['-cI', 'gzip -1', `--transform=s,^,${name}/,`, 'nats-server'],
    { cwd: dirname(latestNats.path), maxBuffer: 2 ** 28 },
  );
  const sums = `${createHash('sha256').update(archive).digest('hex')}  ${name}.tar.gz\n`;
  const server = createServer(({ url }, response) => {
    if (existsSync(flag)) response.end(url!.endsWith('SHA256SUMS') ? sums : archive);
    else response.writeHead(404).end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test('2.9 serves a single host, and several only if they have joined already', async () => {
  const old = await ensureNatsServer(console.log);
  expect(hasReloadFaults(old), `${old.path} is Debian 12's`).toBe(true);
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-download-'));
  onTestFinished(() => rmSync(directory, { recursive: true, maxRetries: 5 }));
  const ports = [4222, 5050, 5150, 5250];
  const [first, second] = [await reservePortOffset(5, ports), await reservePortOffset(5, ports)];
  // Each host sees a directory of its own in the place of the clone's programs.
  const script = `exec 2>&1
root=$0
on() {
  host=$1; shift
  unshare --mount sh -ec 'mount --bind "$1" "$0/.mesozoo/bin"; shift; exec "$0/cli/mesozoo" "$@"' \
    "$root" "$host-bin" "$@"
}
report() {
  for pid in $(pgrep -f "nats-server -c $PWD/$2/"); do echo "$1: $(/proc/$pid/exe --version)"; done
}
for host in first second; do mkdir $host-bin && cp "$1" $host-bin; done
trap 'on second down --now --data second || true; on first down --now --data first' EXIT

on first up --detach --no-example --no-link --masters 1 --anonymous off --data first --port-offset ${first}
report alone first
invite() { on first host invite --coord --address 127.0.0.1 --json > invitation; }
join() {
  on second join "$(node -p 'JSON.parse(fs.readFileSync("invitation")).token')" \
    --name second --no-link --data second --port-offset ${second}
}
! invite || exit 1
touch online; invite; rm online
! join || exit 1
touch online; join; rm online
on first submit --cpus 0.1 --on second -- 'echo "ran on the second host"'
report inviting first
report joining second

on second down --data second
cp --remove-destination "$1" second-bin
on second up --detach --data second
on first submit --cpus 0.1 --on second -- 'echo "ran on the old server"'
until on first status 2>&1 | grep 'can lose messages'; do sleep 2; done`;
  const env = {
    ...process.env,
    no_proxy: '127.0.0.1',
    XDG_CONFIG_HOME: directory,
    MESOZOO_NATS: `nats://127.0.0.1:${4222 + first}`,
    MESOZOO_NATS_RELEASES: await serveRelease(join(directory, 'online')),
  };
  const { stdout } = await promisify(execFile)('sh', ['-ec', script, root, old.path], {
    cwd: directory,
    env,
  }).catch((error: { stdout: string }) => expect.fail(error.stdout));
  const risk = `nats-server ${old.version} can lose messages between hosts`;
  for (const text of [
    `cannot invite another, because its ${risk}`,
    `the join token is still valid, but this host cannot run a coord or master, because its ${risk}`,
    'Copy the program from',
    'ran on the second host',
    'ran on the old server',
    `on host second, ${risk}`,
  ])
    expect(stdout).toContain(text);
  // A host with routes has an inner and an outer server.
  expect(stdout.match(/^\w+: nats-server: .*/gm)).toEqual([
    `alone: nats-server: v${old.version}`,
    ...['inviting', 'inviting', 'joining', 'joining'].map(
      (host) => `${host}: nats-server: v${NATS_RELEASE}`,
    ),
  ]);
}, 240_000);
