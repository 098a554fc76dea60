/** Writes through two adapters and watches both, while adapters and leading coords are killed. */
import { setTimeout as pause } from 'node:timers/promises';
import { expect, onTestFinished } from 'vitest';
import {
  ALL_KEYS,
  cancelWatch,
  type EtcdClient,
  type Reply,
  type WatchEvent,
} from './etcd-client.ts';
import type { Fixture } from './fixture.ts';

const UNAVAILABLE = 14;
const WRITERS_PER_ADAPTER = 3;
const describeEvent = ({ type, kv }: WatchEvent) =>
  type === 'Put'
    ? `put ${kv.key} ${kv.value.subarray(0, 20).toString().trim()}`
    : `delete ${kv.key}`;

/** Resumes after the last event, as etcd's client does. `events` starts with revision 2. */
function follow(client: EtcdClient): WatchEvent[] {
  const events: WatchEvent[] = [];
  let timer: NodeJS.Timeout | undefined;
  const open = () =>
    client
      .openWatch({ ...ALL_KEYS, start_revision: events.length + 2 })
      .on('data', (reply: Reply) => events.push(...reply.events))
      .once('error', () => {
        timer = setTimeout(() => (stream = open()), 50);
      });
  let stream = open();
  onTestFinished(() => {
    clearTimeout(timer);
    cancelWatch(stream.removeAllListeners('error'));
  });
  return events;
}

export async function runFaults(fixture: Fixture, rounds: number): Promise<void> {
  const adapters = [
    await fixture.openAdapter('faults', 'a'),
    await fixture.openAdapter('faults', 'b'),
  ];
  const watched = adapters.map(follow);
  const acknowledged = new Map<number, string>();
  const rejected = new Set<string>();
  const counts = [0, 0];
  let newestRevision = 0;
  let writeCount = 0;
  let isRunning = true;
  onTestFinished(() => {
    isRunning = false;
  });

  /** All writers compete for a few keys, and also create and delete many others. */
  async function write(side: number): Promise<void> {
    const client = adapters[side]!;
    const id = ++writeCount;
    const key = id % 2 ? `/hot/${id % 3}` : `/cold/${id % 50}`;
    const acknowledgedBefore = newestRevision;
    const { kvs, header } = await client.call('KV.Range', { key: Buffer.from(key) });
    expect(header.revision).toBeGreaterThanOrEqual(acknowledgedBefore);
    const revision = kvs[0]?.mod_revision ?? 0;
    const isDeletion = revision > 0 && id % 7 === 0;
    const value = `${id}`.padEnd(id % 199 === 0 ? 1_100_000 : 200);
    const reply = await (isDeletion
      ? client.remove(key, revision)
      : client.put(key, value, revision));
    const description = isDeletion ? `delete ${key}` : `put ${key} ${id}`;
    if (!reply.succeeded) return void (isDeletion || rejected.add(description));
    expect(acknowledged.get(reply.header.revision)).toBeUndefined();
    acknowledged.set(reply.header.revision, description);
    newestRevision = Math.max(newestRevision, reply.header.revision);
    counts[side]! += 1;
  }
  const failures: Error[] = [];
  const writers = Array.from({ length: 2 * WRITERS_PER_ADAPTER }, async (_, index) => {
    while (isRunning)
      await write(index % 2).catch((error) => {
        if (error.code !== UNAVAILABLE) failures.push(error);
        return pause(50);
      });
  });
  const waitForWrites = async () => {
    const targets = counts.map((count) => count + 20);
    const hasProgressed = () => counts.every((count, side) => count >= targets[side]!);
    await expect.poll(hasProgressed, { timeout: 90_000 }).toBe(true);
  };

  for (let round = 0; round < rounds; round++) {
    await waitForWrites();
    // A watch that is behind a compaction is cancelled, so only what both have seen is compacted.
    const revision = Math.min(...watched.map(({ length }) => length));
    await adapters[round % 2]!.call('KV.Compact', { revision });
    await adapters[round % 2]!.restart();
    await waitForWrites();
    await fixture.killLeadingCoord(waitForWrites);
  }
  isRunning = false;
  await Promise.all(writers);
  expect(failures).toEqual([]);

  const { kvs, header } = await (await fixture.openAdapter('faults', 'new')).call(
    'KV.Range',
    ALL_KEYS,
  );
  const revisions = Array.from({ length: header.revision - 1 }, (_, index) => index + 2);
  for (const events of watched) {
    await expect.poll(() => events.map(({ kv }) => kv.mod_revision)).toEqual(revisions);
    const history = events.map(describeEvent);
    expect([...acknowledged].filter(([revision, text]) => history[revision - 2] !== text)).toEqual(
      [],
    );
    expect(history.filter((text) => rejected.has(text))).toEqual([]);
    const last = new Map(events.map((event) => [`${event.kv.key}`, event]));
    const live = [...last.values()].filter(({ type }) => type === 'Put').map(describeEvent);
    expect(kvs.map((kv) => describeEvent({ type: 'Put', kv, prev_kv: null })).sort()).toEqual(
      live.sort(),
    );
  }
}
