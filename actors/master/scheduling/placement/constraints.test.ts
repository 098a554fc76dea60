/** Each condition of a constraint, on a real master. `spread.test.ts` has `unique` and `atMost`. */
import { expect, test } from 'vitest';
import type { Constraint } from '#protocol/resources/constraints.ts';
import { SmallCluster } from '../../testing/small-cluster.ts';

const attributesByAgent = {
  a1: { rack: 'r1' },
  a2: { rack: 'r2', disk: 'ssd' },
  a3: { rack: 'r10' },
  a4: {},
};
const rack = (conditions: Omit<Constraint, 'attribute'>) => ({ attribute: 'rack', ...conditions });

test.each<[Constraint[], string[]]>([
  [[{ attribute: 'agentId', equals: 'a3' }], ['a3']],
  [[{ attribute: 'hostname', equals: 'a2.host' }], ['a2']],
  [[rack({ equals: 'r1' })], ['a1']],
  [[rack({ equals: 'r9' })], []],
  [[rack({ not: 'r1' })], ['a2', 'a3', 'a4']],
  [[rack({ in: ['r2', 'r10'] })], ['a2', 'a3']],
  [[rack({ like: 'r.' })], ['a1', 'a2']],
  [[rack({ exists: true })], ['a1', 'a2', 'a3']],
  [[rack({ exists: false })], ['a4']],
  [[rack({ like: 'r1.*', not: 'r1' })], ['a3']],
  [[rack({ equals: 'r1', or: [{ attribute: 'disk' }] })], ['a1', 'a2']],
  [[rack({ like: 'r.' }), { attribute: 'disk', exists: false }], ['a1']],
])('tasks with %j fill only %j, also after a failover', (constraints, allowed) => {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const agents = Object.entries(attributesByAgent).map(([agentId, attributes]) =>
    cluster.agent(agentId, master, { cpus: 1 }, attributes),
  );
  // Without the constraints, these would fill every agent.
  const taskIds = agents.map(() =>
    cluster.submit({ name: 'job', resources: { cpus: 1 }, constraints }),
  );
  const listUsedAgents = () => taskIds.flatMap((id) => cluster.get(id).attempt?.agentId ?? []);

  cluster.run(1_000);
  expect(listUsedAgents().sort()).toEqual(allowed);
  cluster.failOver(master);
  expect(listUsedAgents().sort()).toEqual(allowed);
  expect(cluster.crashes).toEqual([]);
});
