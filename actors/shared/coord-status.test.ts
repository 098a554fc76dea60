import { expect, test } from 'vitest';
import { encode } from '#protocol/core/codec.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import { VirtualWorld } from '../testing/virtual-world.ts';
import { CoordStatusCollector } from './coord-status.ts';

test('replies of two clusters raise a warning, and that of an empty coord does not', () => {
  const world = new VirtualWorld();
  const subjects = createSubjects('mz');
  const { transport } = world.ports('coords');
  const [other] = ['c-b', 'c-a', ''].map((clusterId) =>
    transport.subscribe(subjects.quorumState(), ({ reply }) =>
      transport.publish(reply!, encode({ id: 1, clusterId, members: [1], observers: [] }, 'json')),
    ),
  );
  const deps = { ...world.ports('master'), subjects, gatherMs: 100 };
  const collector = new CoordStatusCollector(deps, 'test');
  const queryWarnings = () => {
    collector.query(() => undefined);
    world.run(200);
    return collector.warnings();
  };
  expect(queryWarnings()).toEqual([expect.stringContaining('c-a and c-b')]);
  other!.unsubscribe();
  expect(queryWarnings()).toEqual([]);
});
