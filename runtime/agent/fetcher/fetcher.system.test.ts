/** Uses real workers, a real HTTP server, and archives created by the usual tools. */
import { execSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
} from 'node:fs';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, it, vi } from 'vitest';
import type { Uri } from '#protocol/tasks/spec/uris.ts';
import { Fetcher, type FetchLimits, type FetchRequest } from './fetcher.ts';

vi.setConfig({ testTimeout: 120_000 });
const MIB = 1024 * 1024;
const root = mkdtempSync(join(tmpdir(), 'mesozoo-fetcher-'));
const [sandboxes, cache] = [join(root, 'sandboxes'), join(root, 'cache')];
// Root may read everything.
const user = process.getuid?.() === 0 ? { uid: 65534, gid: 65534, groups: [] } : undefined;
const discard = (path: string) => rmSync(path, { recursive: true, force: true, maxRetries: 10 });
const asked: string[] = [];
let base: string;
let fetcher: Fetcher;

const answers: Record<string, (response: ServerResponse) => unknown> = {
  '/silent': () => undefined,
  '/moved': (response) => response.writeHead(302, { location: '/plain' }).end(),
  '/circle': (response) => response.writeHead(302, { location: '/circle' }).end(),
  '/huge': (response) => response.writeHead(200, { 'content-length': 2 ** 50 }).write('x'),
  '/torn': (response) =>
    response.writeHead(200, { 'content-length': 9 }).write('x', () => response.destroy()),
  '/endless': (response) => {
    const more = () => response.write(Buffer.alloc(MIB));
    response.on('drain', more);
    more();
  },
};
const server = createServer(({ url = '' }, response) => {
  asked.push(url);
  const path = join(root, url.split('?')[0]!);
  if (url in answers) answers[url]!(response);
  else if (existsSync(path)) response.end(readFileSync(path));
  else response.writeHead(404).end();
});

beforeAll(async () => {
  chmodSync(root, 0o755);
  const lines = `set -e; umask 022; echo text >plain; cp plain secret; chmod 0 secret
    for kind in tar tgz tar.bz2 tar.xz zip; do
      mkdir $kind; cp plain $kind/é; chmod +x $kind/é; ln -s é $kind/link
      if [ $kind = zip ]; then zip -qry a.zip zip; else tar -caf a.$kind ./$kind; fi
    done
    gzip <plain >g.gz; bzip2 <plain >b.bz2; xz <plain >x.xz
    head -c 2000000 /dev/zero | tee zeros | gzip >zeros.gz
    (cd tar; tar -cPf ../up.tar ../plain; zip -q ../up.zip ../plain)
    ln -s .. out; tar -cf link.tar out; touch stdout; tar -cf taken.tar stdout
    head -c -4 a.tgz >short.tgz; cp plain text.tar.xz`;
  execSync(lines, { cwd: root });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  base = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  vi.stubEnv('no_proxy', '*');
});
beforeEach(() => {
  asked.length = 0;
  for (const directory of [sandboxes, cache]) {
    discard(directory);
    mkdirSync(directory, { mode: 0o700 });
  }
  start();
});
afterAll(() => {
  vi.unstubAllEnvs();
  server.close().closeAllConnections();
  discard(root);
});

function start(bounds: Partial<FetchLimits> = {}): void {
  fetcher = new Fetcher({
    sandboxes,
    cache,
    discard,
    readZnode: async () => Buffer.from('text\n'),
    cacheBytes: 8192,
    bytesMax: 8 * MIB,
    timeoutMs: 600_000,
    stallMs: 600_000,
    ...bounds,
  });
}
function fetch(
  uris: Uri[],
  more: Partial<FetchRequest> = {},
  signal = new AbortController().signal,
) {
  return fetcher.fetch({ attemptId: 'a.1', uris, user, diskMiB: 0, reserved: [], ...more }, signal);
}
const at = (path: string, more: Partial<Uri> = {}) => ({ value: `${base}/${path}`, ...more });
const cached = (path: string) => at(path, { cache: true });
const inWork = (path: string) => join(sandboxes, 'a.1/work', path);
const nextRequest = async () => (await once(server, 'request'))[1] as ServerResponse;

it('fetches from each source, and extracts each format, as the account', async () => {
  const kinds = ['tar', 'tgz', 'tar.bz2', 'tar.xz', 'zip'];
  const checksum = `sha256:${createHash('sha256').update('text\n').digest('hex')}`;
  const uris = [
    ...kinds.map((kind) => at(`a.${kind}`, { cache: kind === 'zip' })),
    ...[at('g.gz'), at('b.bz2'), at('x.xz'), at('up.tar', { extract: false })],
    at('moved', { output_file: 'bin/tool.zip', executable: true, checksum }),
    ...[{ value: `file://${root}/plain` }, { value: 'znode:/app/config' }],
  ];
  expect(await fetch(uris)).toBeUndefined();
  const programs = [...kinds.map((kind) => `${kind}/link`), 'bin/tool.zip'];
  for (const path of [...programs, 'g', 'b', 'x', 'plain', 'config']) {
    expect(readFileSync(inWork(path), 'utf8'), path).toBe('text\n');
    const mode = programs.includes(path) ? 0o100755 : 0o100644;
    expect(statSync(inWork(path)), path).toMatchObject({
      mode,
      uid: user?.uid ?? process.getuid?.(),
    });
  }
  expect(['a.tgz', 'a.zip', 'g.gz'].filter((name) => existsSync(inWork(name)))).toEqual(['a.tgz']);
  // Simulates a crash just before the launch.
  expect(await fetch([at('plain')])).toBeUndefined();
  expect([readdirSync(sandboxes), readdirSync(inWork('.'))]).toEqual([['a.1'], ['plain']]);
});

it.each<[string, string, Partial<Uri>?, Partial<FetchRequest>?]>([
  ['missing?token=1', '/missing cannot be fetched: the server responded with 404'],
  ['circle', 'redirects more than'],
  ['torn', 'connection was reset', { cache: true }],
  ['plain', 'its checksum is sha256:', { checksum: '0'.repeat(64), cache: true }],
  ['endless', 'larger than the 8 MiB'],
  ['zeros.gz', 'larger than its 1 MiB', {}, { diskMiB: 1 }],
  ['huge', 'disk has no space', {}, { diskMiB: 2 ** 31 }],
  ['silent', 'timed out after 0.1 s', {}, { timeoutMs: 100 }],
  ['up.tar', '../plain leads out'],
  ['up.zip', '../plain leads out'],
  ['link.tar', 'the link out -> .. leads out'],
  ['taken.tar', 'they contain "stdout"'],
  ['short.tgz', 'cannot be extracted', { cache: true }],
  ['text.tar.xz', 'cannot be extracted'],
  ['secret', 'permission denied', { value: join(root, 'secret') }],
  ['a device', 'not a regular file', { value: '/dev/null' }],
])('%s fails with "%s", and leaves nothing', async (path, words, uri = {}, more = {}) => {
  expect(await fetch([at('a.tar'), at(path, uri)], more)).toEqual({
    failure: expect.stringContaining(words),
    reason: `REASON_CONTAINER_${words.includes('larger') ? 'LIMITATION_DISK' : 'LAUNCH_FAILED'}`,
  });
  expect([readdirSync(sandboxes), readdirSync(cache)]).toEqual([[], []]);
});

it('aborts a download that stalls', async () => {
  start({ stallMs: 100 });
  expect((await fetch([at('silent')]))?.failure).toContain('stalled');
});

it('shares one download among tasks, even if the first is killed and the cache is too small', async () => {
  const first = new AbortController();
  const killed = fetch([cached('silent')], {}, first.signal);
  const others = ['b.1', 'c.1'].map((attemptId) => fetch([cached('silent')], { attemptId }));
  const response = await nextRequest();
  first.abort();
  expect(await killed).toBeDefined();
  response.end(Buffer.alloc(MIB));
  expect(await Promise.all(others)).toEqual([undefined, undefined]);
  expect(statSync(join(sandboxes, 'c.1/work/silent')).size).toBe(MIB);
  expect([asked, readdirSync(cache)]).toEqual([['/silent'], []]);
});

it("does not apply one task's disk limit to another", async () => {
  const small = fetch([cached('zeros')], { attemptId: 'b.1', diskMiB: 1 });
  expect(await fetch([cached('zeros')])).toBeUndefined();
  expect((await small)?.reason).toBe('REASON_CONTAINER_LIMITATION_DISK');
});

it('evicts the least recently used entry, and keeps the rest across a restart', async () => {
  await fetch([1, 2, 1, 3].map((number) => cached(`plain?${number}`)));
  start();
  await fetch([1, 3, 2].map((number) => cached(`plain?${number}`)));
  expect(asked).toEqual(['/plain?1', '/plain?2', '/plain?3', '/plain?2']);
});

it('shares no download between accounts', async () => {
  const secret = [{ value: join(root, 'secret'), cache: true }];
  await fetch(secret, { user: undefined });
  expect((await fetch(secret))?.failure).toContain('permission denied');
});
