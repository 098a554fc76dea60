/** The download of the makers' release, from a local server with their layout. */
import { execFile, execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { NATS_RELEASE, unpackRelease } from './release-download.ts';

const NAME = `nats-server-v${NATS_RELEASE}-linux-${process.arch.replace('x64', 'amd64')}`;
const ARCHIVE = `${NAME}.tar.gz`;
type Respond = (response: ServerResponse, content: Buffer) => void;
let directory: string;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'mesozoo-release-'));
  vi.stubEnv('no_proxy', '127.0.0.1');
});
afterEach(() => {
  vi.unstubAllEnvs();
  rmSync(directory, { recursive: true });
});

function writeProgram(path: string, script: string): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, `#!/bin/sh\n${script}\n`, { mode: 0o755 });
}

/** Redirects every file to another path, as GitHub does. `faults` replace the response for a file. */
async function serveRelease(
  faults: Record<string, Respond> = {},
  script = `echo nats-server: v${NATS_RELEASE}`,
) {
  writeProgram(join(directory, 'source', NAME, 'nats-server'), script);
  const archive = execFileSync('tar', ['-czf', '-', '-C', join(directory, 'source'), NAME]);
  const sum = createHash('sha256').update(archive).digest('hex');
  const sums = Buffer.from(`${'0'.repeat(64)}  ${ARCHIVE}.sbom\n${sum}  ${ARCHIVE}\n`);
  const files: Record<string, Buffer> = { SHA256SUMS: sums, [ARCHIVE]: archive };
  const server = createServer(({ url = '' }, response) => {
    const file = basename(url);
    if (url === `/v${NATS_RELEASE}/${file}`)
      response.writeHead(302, { location: `/assets/${file}` }).end();
    else if (file in faults) faults[file]!(response, files[file]!);
    else response.writeHead(url.startsWith('/assets/') ? 200 : 404).end(files[file]);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  vi.stubEnv('MESOZOO_NATS_RELEASES', `http://127.0.0.1:${(server.address() as AddressInfo).port}`);
}

const sendHalf = (response: ServerResponse, content: Buffer, then?: () => void) =>
  response
    .writeHead(200, { 'content-length': content.length })
    .write(content.subarray(0, content.length / 2), then);

test.each<[string, string, Respond, RegExp]>([
  ['a changed archive', ARCHIVE, (r, bytes) => r.end(bytes.subarray(1)), /but SHA256SUMS has/],
  ['a truncated archive', ARCHIVE, (r, bytes) => sendHalf(r, bytes, () => r.destroy()), /cannot d/],
  ['a missing archive', ARCHIVE, (r) => r.writeHead(404).end(), /responded with 404/],
  ['a redirect loop', ARCHIVE, (r) => r.writeHead(302, { location: ARCHIVE }).end(), /redirect/],
  ['a page in place of the sums', 'SHA256SUMS', (r) => r.end('<p>Log in'), /does not list/],
])('%s is not unpacked', async (_, file, respond, reason) => {
  await serveRelease({ [file]: respond });
  await expect(unpackRelease(directory)).rejects.toThrow(reason);
  expect(readdirSync(directory)).toEqual(['source']);
});

test.each<[string, string, Respond]>([
  ['never answers', 'SHA256SUMS', () => undefined],
  ['stalls in the archive', ARCHIVE, (response, content) => sendHalf(response, content)],
])('the download gives up on a server that %s', async (_, file, respond) => {
  await serveRelease({ [file]: respond });
  await expect(unpackRelease(directory, 500)).rejects.toThrow('stalled for 0.5 s');
});

/** Copies the script into a clone of its own, on a host that has nats-server 2.9. */
function createClone() {
  const root = join(import.meta.dirname, '../..');
  for (const path of [
    'formats',
    'supervisor',
    'runtime',
    'protocol',
    'package.json',
    'package-lock.json',
  ])
    cpSync(join(root, path), join(directory, path), { recursive: true });
  symlinkSync(join(root, 'node_modules'), join(directory, 'node_modules'));
  writeProgram(join(directory, 'bin/nats-server'), 'echo nats-server: v2.9.10');
  const env = { ...process.env, PATH: `${directory}/bin:${process.env.PATH}` };
  const script = join(directory, 'supervisor/nats/ensure-nats-server.ts');
  return async (...args: string[]) =>
    (await promisify(execFile)(process.execPath, [script, ...args], { env })).stdout;
}

test('an installed 2.9 is used, until --current has downloaded the release', async () => {
  await serveRelease();
  const ensure = createClone();
  expect(await ensure()).toBe(`${directory}/bin/nats-server 2.9.10\n`);
  await Promise.all([ensure('--current'), ensure('--current')]);
  expect(await ensure()).toBe(`${directory}/.mesozoo/bin/nats-server ${NATS_RELEASE}\n`);
  expect(readdirSync(join(directory, '.mesozoo/bin'))).toEqual(['nats-server']);
}, 60_000);

test('a download that does not run replaces nothing', async () => {
  await serveRelease({}, 'exit 1');
  const own = join(directory, '.mesozoo/bin/nats-server');
  writeProgram(own, 'echo nats-server: v2.9.10');
  await expect(createClone()('--current')).rejects.toThrow(/does not run.*Copy the program/s);
  expect(readdirSync(dirname(own))).toEqual(['nats-server']);
  expect(readFileSync(own, 'utf8')).toContain('2.9.10');
}, 60_000);
