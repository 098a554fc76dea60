/**
 * Snapshot transfer: a coord that has missed more writes than its peers retain is sent a snapshot
 * and converges with them, while they keep serving.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import {
  longTimeout,
  pause,
  RETRY_TIMEOUT_MS,
  requestJson,
  startCluster,
  type TestCluster,
} from './harness.ts';

const ZNODES = 10_000;
/** Enough data that the peers take a snapshot after the burst and truncate the log before it. */
const SETS = 120_000;
const VALUE_BYTES = 1000;
const OPERATIONS_PER_MULTI = 200;
const CONCURRENT_MULTIS = 8;

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster({ masters: 1, agents: 0 });
}, 120_000);
afterAll(() => cluster.stop());

const readLog = (name: string) =>
  readFileSync(join(cluster.directory, 'logs', `${name}.log`), 'utf8');

it('a coord that missed many writes catches up from a snapshot', async () => {
  const client = await cluster.client();
  const leader = await cluster.leadingCoord();
  const lagging = leader === 'coord-1' ? 'coord-2' : 'coord-1';
  const laggingId = Number(lagging.slice('coord-'.length));
  await cluster.kill(lagging);
  // Until NATS has noticed the closed connection, it gives a third of the requests to the dead coord.
  const probe = () => requestJson(client, 'mz.znode.exists', { path: '/' }, RETRY_TIMEOUT_MS);
  await expect
    .poll(() => Promise.all(Array.from({ length: 30 }, probe)), longTimeout)
    .toHaveLength(30);

  const data = 'x'.repeat(VALUE_BYTES);
  expect(
    (await requestJson(client, 'mz.znode.create', { path: '/absence' })).error,
  ).toBeUndefined();
  const writeMany = async (count: number, op: 'create' | 'set') => {
    let next = 0;
    const write = async () => {
      while (next < count) {
        const first = next;
        next += OPERATIONS_PER_MULTI;
        const operations = Array.from({ length: OPERATIONS_PER_MULTI }, (_, index) => ({
          op,
          path: `/absence/${(first + index) % ZNODES}`,
          data,
        }));
        const reply = await requestJson(client, 'mz.znode.multi', { operations }, 20_000);
        expect(reply.error).toBeUndefined();
      }
    };
    await Promise.all(Array.from({ length: CONCURRENT_MULTIS }, write));
  };
  await writeMany(ZNODES, 'create');
  await writeMany(SETS, 'set');
  for (const other of ['coord-1', 'coord-2', 'coord-3'].filter((name) => name !== lagging))
    while (!readLog(other).includes('"snapshot saved"')) await pause(100);

  cluster.start(lagging);
  // The peers keep serving during the catch-up, and those writes must not be lost either.
  let written = 0;
  for (let hasCaughtUp = false; !hasCaughtUp;) {
    const later = { path: `/absence/later-${written}` };
    expect((await requestJson(client, 'mz.znode.create', later, 20_000)).error).toBeUndefined();
    written += 1;
    const state = (await cluster.coordStates()).find(({ id }) => id === laggingId);
    hasCaughtUp = state?.isServing === true && state.nodes > ZNODES;
  }
  for (;;) {
    const states = await cluster.coordStates();
    if (states.length < 3 || new Set(states.map(({ slot }) => slot)).size > 1) continue;
    if (states.some(({ digest }) => digest === null)) continue;
    expect(new Set(states.map(({ digest }) => digest)).size).toBe(1);
    expect(states[0]?.nodes).toBeGreaterThan(ZNODES + written);
    break;
  }
  await expect.poll(() => readLog(lagging)).toContain('"snapshot installed"');
  expect(cluster.exits).toEqual([]);
}, 180_000);
