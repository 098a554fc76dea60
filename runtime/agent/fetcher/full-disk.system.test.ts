/** Uses an 8 MiB file system in a private mount namespace. */
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { gzipSync } from 'node:zlib';
import { expect, it, onTestFinished } from 'vitest';

const script = `
  import { readdirSync, rmSync, writeFileSync } from 'node:fs';
  import { Fetcher } from ${JSON.stringify(join(import.meta.dirname, 'fetcher.ts'))};
  const here = process.cwd();
  const fetcher = new Fetcher({
    sandboxes: here + '/disk', cache: here + '/cache', cacheBytes: 0, bytesMax: 1e9, timeoutMs: 1e6, stallMs: 1e6,
    discard: (path) => rmSync(path, { recursive: true, force: true }),
  });
  const fetch = async (extract) => {
    const asked = { attemptId: 'a.1', uris: [{ value: here + '/zeros.gz', extract }], diskMiB: 0, reserved: [] };
    return [(await fetcher.fetch(asked, new AbortController().signal))?.failure, ...readdirSync('disk')];
  };
  const tooLarge = await fetch(true);
  writeFileSync('disk/other', Buffer.alloc(8 * 1024 * 1024));
  console.log(JSON.stringify([tooLarge, await fetch(false)]));`;

it('a fetch fails before or when the disk is full, and leaves nothing behind', async () => {
  const cwd = mkdtempSync(join(tmpdir(), 'mesozoo-full-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  mkdirSync(join(cwd, 'disk'));
  writeFileSync(join(cwd, 'zeros.gz'), gzipSync(Buffer.alloc(9_000_000)));
  const line = 'mount -t tmpfs -o size=8m tmpfs disk && exec "$0" --input-type=module -e "$1"';
  const ownMounts = process.getuid?.() === 0 ? '-m' : '-rm';
  const { stdout } = await promisify(execFile)(
    'unshare',
    [ownMounts, 'sh', '-c', line, process.execPath, script],
    { cwd },
  );
  const noRoom = expect.stringContaining('disk has no space');
  expect(JSON.parse(stdout)).toEqual([[noRoom], [noRoom, 'other']]);
}, 120_000);
