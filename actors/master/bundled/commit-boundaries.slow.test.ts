/** Each run fails a leader at a later commit, while a commit holds only one record. */

import { expect, test } from 'vitest';
import { isLong } from '#tests/long-form.ts';
import { listServerProblems } from '../../testing/server-problems.ts';
import type { FakeAgent } from '../testing/fake-agent.ts';
import { SmallCluster } from '../testing/small-cluster.ts';

/** The short form tries only every third commit, which includes the one that finalizes. */
const STRIDE = isLong ? 1 : 3;

/** Finishes each attempt after 2 ms, except the first of a task named `lost`. */
function runAttempts({ world }: SmallCluster, agent: FakeAgent): void {
  agent.onLaunch = ({ attemptId, info }) => {
    agent.run(attemptId);
    if (info.name === 'lost' && attemptId.endsWith('.1')) return;
    world.clock.after(2, () => agent.finish(attemptId));
  };
}

/** Returns the number of commits that the first leader has made. */
function failAtCommit(failAt: number): number {
  const cluster = new SmallCluster();
  const master = cluster.master('m1', { limits: { multiOperationsMax: 3 } });
  cluster.lead(master);
  const agent = cluster.agent('a1', master, { cpus: 2, ports: [[31000, 31001]] });
  runAttempts(cluster, agent);
  cluster.run(4_000);
  const resources = { cpus: 1, ports: 1 };
  const lost = [1, 2].map(() => cluster.submit({ name: 'lost', resources }));
  const ids = [
    ...lost,
    // It takes the port of a task that is placed again in the same turn.
    cluster.submit({ name: 'urgent', resources, priority: 5 }),
    cluster.submit({ name: 'gang', resources, gang: { ranks: 2, perAgent: 2 } }),
    cluster.submit({ name: 'step', resources: { cpus: 1 }, array: { indices: '1-16' } }),
  ];
  cluster.run(100);
  let commits = 0;
  const { refuse } = cluster.coord;
  cluster.coord.refuse = (name, request, member) => {
    if (name !== 'multi') return refuse(name, request, member);
    if (++commits === failAt) master.kill();
    return refuse(name, request, member);
  };
  for (const id of lost)
    agent.status(cluster.attempt(id), 'TASK_LOST', { reason: 'REASON_AGENT_RESTARTED' });
  cluster.run(400);
  const count = commits;
  cluster.failOver(master);
  cluster.run(5_000);
  expect(
    {
      crashes: cluster.crashes,
      states: ids.map((id) => cluster.get(id).state),
      started: agent.started.length,
      warnings: listServerProblems(cluster.ask('cluster.state', {})),
      agents: cluster.ask('cluster.state', {}).agents,
    },
    `after a failure at commit ${failAt}`,
  ).toMatchObject({
    crashes: [],
    states: ids.map(() => 'TASK_FINISHED'),
    started: 2 * 2 + 1 + 2 + 16,
    warnings: [],
    agents: [{ attempts: 0, available: { cpus: 2 } }],
  });
  if (failAt === 0) expect(agent.started).toContainEqual(expect.stringMatching(/p$/));
  return count;
}

test('no task, rank or series is lost or repeated', () => {
  const commits = failAtCommit(0);
  for (let failAt = STRIDE; failAt <= commits; failAt += STRIDE) failAtCommit(failAt);
});
