import { expect, it } from 'vitest';
import { buildTimeline } from '#protocol/cluster/server-timeline.ts';
import { Cluster, type Member } from '../testing/cluster.ts';

/** Returns a started cluster, and a function that lists what its coords have recorded since. */
function start(seed: number) {
  const cluster = new Cluster({ seed }).ready();
  cluster.run(3_000);
  const { length } = cluster.events;
  const read = () =>
    buildTimeline([
      { kind: 'coord', server: '', process: '', events: cluster.events.slice(length) },
    ]);
  return { cluster, read };
}

const name = ({ id }: Member) => `coord-${id}`;

it.each([1, 2, 3])('an idle quorum records only its first election (seed %i)', (seed) => {
  const { cluster, read } = start(seed);
  cluster.run(20_000);
  expect(read()).toEqual([]);
  const { id } = cluster.leader()!;
  expect(cluster.events.at(-1)).toMatchObject({
    kind: 'elected',
    chart: { actor: `coordinator.${id}`, state: 'leading' },
  });
});

it.each([1, 2, 3])('a stalled leader is missed by the next one (seed %i)', (seed) => {
  const { cluster, read } = start(seed);
  const first = cluster.leader()!;
  const others = cluster.members.filter((member) => member !== first);
  first.process.pause();
  cluster.run(20_000);
  const second = others.find(({ process }) => process.actor!.status()!.role === 'leading')!;
  const find = (kind: string) => read().filter((entry) => entry.kind === kind);
  expect(find('elected')).toMatchObject([{ servers: [name(second)] }]);
  expect(find('paused')).toMatchObject([{ servers: others.map(name) }]);
  expect(find('paused')[0]!.lastedMs).toBeLessThan(3_000);
  expect(find('silent')).toMatchObject([{ servers: [name(first)], isOngoing: true }]);
  first.process.resume();
  cluster.run(5_000);
  expect(find('silent')).toHaveLength(1);
  expect(Math.abs(find('silent')[0]!.lastedMs! - 20_000)).toBeLessThan(2_000);
});

it.each([1, 2, 3])('a leader that loses its majority blames no coord (seed %i)', (seed) => {
  const { cluster, read } = start(seed);
  const leader = cluster.leader()!;
  const others = cluster.members.filter((member) => member !== leader);
  for (const { process } of others) process.pause();
  cluster.run(20_000);
  expect(read().map(({ message }) => message)).toEqual([`Writes are paused at ${name(leader)}`]);
  for (const { process } of others) process.resume();
  cluster.run(10_000);
  expect(read()[0]!.lastedMs).toBeGreaterThan(17_000);
  expect(read().filter(({ kind, isOngoing }) => kind === 'silent' || isOngoing)).toEqual([]);
});
