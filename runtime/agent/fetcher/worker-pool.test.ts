import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { WorkerPool } from './worker-pool.ts';

const [ADA, BOB] = [1001, 1002];

/** Its jobs run until the test finishes them. The uid is undefined for the agent's own account. */
function createPool() {
  const running: { uid: number | undefined; finish(): void }[] = [];
  const pool = new WorkerPool(
    ({ user }) => new Promise((finish) => void running.push({ uid: user?.uid, finish })),
  );
  const { signal } = new AbortController();
  return {
    async start(uid: number | undefined, count: number) {
      const user = uid === undefined ? undefined : { uid, gid: uid, groups: [] };
      const job = { user, bytesMax: 1, stallMs: 1, directory: '/', items: [] };
      for (let at = 0; at < count; at++) void pool.run(job, { descriptors: [], signal });
      await nextTurn();
    },
    async finishOne(uid: number | undefined) {
      const at = running.findIndex((job) => job.uid === uid);
      running.splice(at, 1)[0]!.finish();
      await nextTurn();
    },
    count: (uid: number | undefined) => running.filter((job) => job.uid === uid).length,
  };
}

it("one account's slow downloads leave workers to the others, and to the agent's own", async () => {
  const { start, finishOne, count } = createPool();
  await start(ADA, 10);
  await start(BOB, 7);
  await start(undefined, 1);
  expect([ADA, BOB, undefined].map(count)).toEqual([8, 6, 1]);

  // Ada's jobs have waited longer, but she has her share.
  await finishOne(undefined);
  await finishOne(BOB);
  expect([ADA, BOB].map(count)).toEqual([8, 6]);
  await finishOne(ADA);
  expect([ADA, BOB].map(count)).toEqual([8, 6]);
});

it("the agent's own account may use all workers", async () => {
  const { start, count } = createPool();
  await start(undefined, 17);
  expect(count(undefined)).toBe(16);
});
