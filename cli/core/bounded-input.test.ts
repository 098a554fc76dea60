import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { FakeCluster } from '../testing/fake-cluster.ts';
import { readInput, readInputSync } from './bounded-input.ts';

const limit = { bytesMax: 100_000, remedy: 'shorten it' };
const noStdin = { openStdin: () => [] };

test('stdin is not read beyond the piece that exceeds the limit', async () => {
  let pieces = 0;
  function* openStdin() {
    for (;;) yield Buffer.alloc(50_000, ++pieces);
  }
  await expect(readInput({ openStdin }, '-', limit)).rejects.toThrow(
    'stdin has more than 100000 bytes: shorten it',
  );
  expect(pieces).toBe(3);
});

test.each([
  ['readInput', (path: string) => readInput(noStdin, path, limit)],
  ['readInputSync', async (path: string) => readInputSync(path, limit)],
])('%s reads a file up to the limit, and refuses an endless one', async (_, read) => {
  const directory = mkdtempSync(join(tmpdir(), 'input-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const path = join(directory, 'file');
  await expect(read(path)).rejects.toThrow(`${path} cannot be read: ENOENT`);
  const content = Buffer.alloc(limit.bytesMax, 'abc');
  writeFileSync(path, content);
  expect((await read(path)).equals(content)).toBe(true);
  await expect(read('/dev/zero')).rejects.toThrow('/dev/zero has more than 100000 bytes');
});

test.each([
  ['secret set s', 16_384],
  ['config set c -', 65_536],
  ['zk create /z -', 1_048_576],
  ['zk set /z -', 1_048_576],
])('"%s" names its own limit, and sends nothing', async (command, bytesMax) => {
  const cluster = new FakeCluster();
  cluster.stdin = 'x'.repeat(bytesMax + 1);
  const { exitCode, stderr } = await cluster.run(...command.split(' '));
  expect(stderr).toContain(`stdin has more than ${bytesMax} bytes`);
  expect([exitCode, cluster.requests]).toEqual([2, []]);
});
