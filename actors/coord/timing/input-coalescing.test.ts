import { expect, test } from 'vitest';
import { Cluster, subjects } from '../testing/cluster.ts';
import { InputCoalescer } from './input-coalescing.ts';

test.each([
  ['single writes beside many', 1, 50, 1],
  ['single writes beside very many', 1, 50_000, 2],
  ['a few writers', 1, 15, 0],
  ['a client that batches', 64, 256, 0],
  ['a turn without a write', 0, 256, 0],
])('the pause for %s', (_name, newWrites, writesInFlight, pauseMs) => {
  const coalescer = new InputCoalescer();
  coalescer.nextPauseMs(100, 100, false);
  expect(coalescer.nextPauseMs(newWrites, writesInFlight, false)).toBe(pauseMs);
});

test.each([
  { load: ['set'], intervalMs: 0.02, pauses: true },
  { load: ['set'], intervalMs: 50, pauses: false },
  { load: ['get'], intervalMs: 0.02, pauses: false },
  { load: ['set', 'set', 'set', 'get'], intervalMs: 0.02, pauses: false },
] as const)(
  'a coord that gets $load every $intervalMs ms pauses: $pauses',
  ({ load, intervalMs, pauses }) => {
    const cluster = new Cluster({ members: 1 }).ready();
    const client = cluster.client();
    client.request(subjects.znode('create'), { path: '/a' });
    cluster.pausesMs.length = 0;
    const requests = Array.from({ length: 200 }, (_, index) => {
      const operation = load[index % load.length]!;
      cluster.run(intervalMs);
      return client.send(subjects.znode(operation), {
        path: '/a',
        ...(operation === 'set' && { data: 'x' }),
      });
    });
    cluster.until('all have succeeded', () =>
      requests.every(({ reply }) => reply?.stat !== undefined),
    );
    expect(cluster.pausesMs.length > 0).toBe(pauses);
  },
);
