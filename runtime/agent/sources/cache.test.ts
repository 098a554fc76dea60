import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { MIB } from '#protocol/core/units.ts';
import { SourceCache } from './cache.ts';
import { encodeHeader } from './manifest.ts';

/** Each file counts as 1 MiB. */
async function fillCache(bytesMax: number, names: readonly string[]): Promise<SourceCache> {
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-cache-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const cache = new SourceCache(directory, bytesMax);
  for (const name of names) {
    await cache.write(`${name}.objects`, []);
    await cache.write(`${name}.manifest`, [
      Buffer.from(encodeHeader({ copyBytes: 0, packs: [`${name}.objects`] })),
    ]);
  }
  return cache;
}

const listPacks = ({ directory }: SourceCache) =>
  readdirSync(directory).filter((name) => !name.endsWith('.manifest'));

test('the least recently used files go first, except those of a pinned manifest', async () => {
  const cache = await fillCache(6 * MIB, ['pinned', 'used', 'old', 'new']);
  {
    using pins = cache.pin();
    pins.add('pinned.manifest');
    expect(cache.use('used.manifest')).toBe(true);
    cache.evict();
    expect(listPacks(cache)).toEqual(['new.objects', 'pinned.objects', 'used.objects']);
    cache.evict(100 * MIB);
    expect(listPacks(cache)).toEqual(['pinned.objects']);
  }
  cache.evict(100 * MIB);
  expect(readdirSync(cache.directory)).toEqual([]);
});

test('what the disk has no room for is refused, after the unused files have been evicted', async () => {
  const cache = await fillCache(6 * MIB, ['unused']);
  cache.requireSpace(MIB);
  expect(listPacks(cache)).toEqual(['unused.objects']);
  expect(() => cache.requireSpace(2 ** 60)).toThrow('has no room');
  expect(listPacks(cache)).toEqual([]);
});

test('a manifest without its pack is not used, and a partial file does not outlast a restart', async () => {
  const before = await fillCache(6 * MIB, ['evicted', 'whole']);
  before.evict(MIB);
  writeFileSync(before.getPath(before.createPartial().name), 'half');
  const cache = new SourceCache(before.directory, 6 * MIB);
  expect([cache.use('evicted.manifest'), cache.use('whole.manifest')]).toEqual([false, true]);
  expect(readdirSync(cache.directory)).toEqual(['whole.manifest', 'whole.objects']);
});
