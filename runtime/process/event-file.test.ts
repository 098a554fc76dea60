import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { limits } from '#protocol/core/limits.ts';
import { silentLog } from '../basics/silent-log.ts';
import { EventFile } from './event-file.ts';

let directory: string;
let nowMs: number;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'events-'));
  nowMs = 1_000;
});
afterEach(() => rmSync(directory, { recursive: true }));

const open = () =>
  new EventFile({ directory, server: 'coord-1', clock: { wallMs: () => nowMs }, log: silentLog });
const started = { kind: 'started', server: 'coord-1', atMs: 1_000 };

/** Starts the server once more, and returns what it has stored then. */
async function restart(): Promise<unknown[]> {
  const file = open();
  file.record({ kind: 'started', atMs: 1_000 });
  await file.flush();
  return JSON.parse(readFileSync(join(directory, 'events.json'), 'utf8'));
}

it('keeps events across a restart, which leaves the end of a period unknown', async () => {
  const file = open();
  const end = file.begin({ kind: 'paused' });
  nowMs += 400;
  end();
  file.begin({ kind: 'disconnected' });
  await file.flush();
  expect(await restart()).toEqual([
    { kind: 'paused', server: 'coord-1', atMs: 1_000, lastedMs: 400 },
    { kind: 'disconnected', server: 'coord-1', atMs: 1_400 },
    started,
  ]);
});

it('begins no period during a stop', async () => {
  const file = open();
  file.onStopping();
  file.begin({ kind: 'disconnected' });
  await file.flush();
  expect(await restart()).toEqual([started]);
});

it('lets a crash loop displace only its own events', async () => {
  const file = open();
  file.record({ kind: 'exited', server: 'nats' });
  for (let count = 0; count < 3 * limits.serverEvents; count += 1)
    file.record({ kind: 'exited', server: 'master-1', atMs: count });
  await file.flush();
  const events = await restart();
  expect(events).toHaveLength(limits.serverEvents);
  expect(events[0]).toMatchObject({ server: 'nats' });
  expect(events.at(-2)).toMatchObject({ atMs: 3 * limits.serverEvents - 1 });
});

it.each(['', '\0\0', '{}', '[null,{"kind":"later"},{"kind":"started","server":"a","atMs":1e99}]'])(
  'starts again after the file has become %j',
  async (content) => {
    writeFileSync(join(directory, 'events.json'), content);
    expect(await restart()).toEqual([started]);
  },
);

it('stores an event whose write has failed together with the next one', async () => {
  const obstacle = join(directory, 'events.json.new');
  mkdirSync(obstacle);
  const file = open();
  file.record({ kind: 'started' });
  await file.flush();
  rmSync(obstacle, { recursive: true });
  file.record({ kind: 'elected' });
  await file.flush();
  expect(await restart()).toEqual([started, { ...started, kind: 'elected' }, started]);
});
