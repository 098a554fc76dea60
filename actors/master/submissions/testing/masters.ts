/** Test fixture: masters without agents, and a client that publishes task requests. */
import { expect } from 'vitest';
import { encode } from '#protocol/core/codec.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { type RunningMaster, SmallCluster } from '../../testing/small-cluster.ts';

export const task = (name: string, more: object = {}) =>
  encode({ name, command: 'true', ...more }, 'json');

export function readDropped({ actor }: RunningMaster): number | undefined {
  return actor.metricFamilies().find(({ name }) => name.includes('dropped'))?.samples[0]?.value;
}

export function start(masterCount = 2) {
  const cluster = new SmallCluster();
  const masters = Array.from({ length: masterCount }, (_, at) => {
    const master = cluster.master(`m${at + 1}`);
    cluster.run(200);
    return master;
  }) as [RunningMaster, RunningMaster, RunningMaster];
  const sender = cluster.world.ports('sender').transport;
  const paths = () => [...cluster.coord.nodes.keys()];
  const listTasks = (name: string) =>
    paths().filter((path) => new RegExp(`^/mesozoo/tasks/../${name}-[^/]+$`).test(path));
  const isHeld = (path: string) =>
    Buffer.from(cluster.coord.nodes.get(`${path}/state`)?.data ?? []).includes('"repeat"');
  return {
    cluster,
    masters,
    sender,
    /** Publishes `count` equal requests, one every `everyMs`. */
    publish(name: string, count = 1, everyMs = 0) {
      for (let sent = 0; sent < count; sent++) {
        sender.publish('mz.task.submit', task(name));
        if (everyMs > 0) cluster.run(everyMs);
      }
    },
    /** Counts the tasks that may run. */
    count: (name: string) => listTasks(name).filter((path) => !isHeld(path)).length,
    countHeld: (name: string) => listTasks(name).filter(isHeld).length,
    listPages: () => paths().filter((path) => path.startsWith(`${treePaths.receipts}/`)),
    listErrors: () => cluster.events.filter(({ state }) => state === 'TASK_ERROR'),
    replace(leader: RunningMaster, next: RunningMaster) {
      leader.kill();
      cluster.expireSessions(leader);
      cluster.lead(next);
      cluster.run(500);
      expect(cluster.crashes).toEqual([]);
    },
    /** The master's writes still reach the quorum, but it does not learn of their commit. */
    hideCommits(master: RunningMaster) {
      cluster.world.intercept = ({ from, to }) =>
        from.startsWith('coord') && to === master.id ? 'lose' : 'deliver';
    },
  };
}
