/** A tree with every kind of system record, and a master that recovers from a damaged copy of it. */

import assert from 'node:assert/strict';
import { web } from '#actors/framework/services/testing/service-cluster.ts';
import { MemoryHistory } from '#actors/framework/tasks/history/memory-store.ts';
import { deriveTaskId } from '#actors/framework/tasks/model/identity.ts';
import { TestFramework } from '#actors/framework/testing/test-framework.ts';
import type { FakeAgent } from '#actors/master/testing/fake-agent.ts';
import { SmallCluster } from '#actors/master/testing/small-cluster.ts';
import { listServerProblems } from '#actors/testing/server-problems.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { encode } from '#protocol/core/codec.ts';

export type Znodes = ReadonlyMap<string, Uint8Array>;

export const getTaskId = (name: string) => deriveTaskId(name, LOCAL_USER);

const submit = (name: string, fields: object = {}) =>
  ['task.submit', { name, idempotencyKey: name, command: 'sleep', ...fields }] as const;
const constraints = [{ attribute: 'hostname', like: 'a.*' }];
const REQUESTS: readonly (readonly [endpoint: string, request: object])[] = [
  submit('archived', { command: 'true' }),
  ['user.add', { name: 'ada' }],
  ['user.grant', { to: 'ada', right: 'operate' }],
  ['role.set', { role: 'small', maximum: 'mem=2500' }],
  ['volume.create', { name: 'v', sizeMiB: 10 }],
  ['config.set', { key: 'k', value: 'v' }],
  ['service.apply', { ...web, count: 1 }],
  ['cron.add', { schedule: '* * * * *', task: { name: 'n', command: 'true' } }],
  submit('ended', { command: 'true' }),
  submit('running', { env: { A: 'b' }, resources: { ports: 1 } }),
  submit('gang', { gang: { ranks: 2, perAgent: 2 }, resources: { ports: 1 } }),
  submit('array', { array: { indices: '1-3', atOnce: 1 } }),
  submit('blocked', { dependsOn: [{ taskId: getTaskId('running'), when: 'ended' }], constraints }),
  submit('held', { held: true, timeoutSeconds: 9, lease: { taskId: getTaskId('gang') } }),
  ['task.change', { taskId: getTaskId('held'), changes: { priority: -1, resources: { cpus: 2 } } }],
  ['cluster.drain', { agentId: 'a2' }],
];
const QUERIES = `task.list task.search task.usage cron.list service.list config.list volume.list
  role.list user.list user.audit metrics.get cluster.state cluster.frameworks cluster.overview`;

function startMaster(cluster: SmallCluster, attempts: FakeAgent['attempts'] = new Map()) {
  const history = new MemoryHistory((run) => cluster.world.clock.after(0, run));
  const master = cluster.master('m1', { history, retention: { timeMs: 60_000 } });
  cluster.world.runUntil(
    () => cluster.crashes.length > 0 || master.actor.state().endsWith('serving'),
  );
  if (cluster.crashes.length > 0) throw cluster.crashes[0];
  const agent = cluster.agent('a1', master, { cpus: 32, mem: 65_536 });
  for (const [id, attempt] of structuredClone(attempts)) agent.attempts.set(id, attempt);
  agent.register();
  agent.onLaunch = ({ attemptId, info }) => {
    agent.run(attemptId);
    if (info.command?.value === 'true') agent.finish(attemptId);
  };
  return { master, agent };
}

const subscribe = ({ world }: SmallCluster) =>
  new TestFramework(world, 'f1', { id: { value: 'fw' }, roles: ['db'] });

function build() {
  const cluster = new SmallCluster();
  const { master, agent } = startMaster(cluster);
  cluster.agent('a2', master, { cpus: 0, disk: 0 });
  cluster.run(4000);
  for (const [endpoint, request] of REQUESTS) {
    assert.equal(cluster.refusal(endpoint, request), undefined);
    cluster.run('name' in request && request.name === 'archived' ? 130_000 : 100);
  }
  const framework = subscribe(cluster);
  cluster.run(1000);
  framework.scheduler.launch(framework.take().slice(0, 1), [framework.task('t', 'a1')]);
  cluster.run(100);
  const persistent = [...cluster.coord.nodes].filter(([path]) => path.startsWith('/mesozoo/'));
  const znodes: Znodes = new Map(persistent.map(([path, { data }]) => [path, data]));
  return { tree: znodes, attempts: agent.attempts };
}

const built = build();
/** The data of the persistent znodes by path, parents first. */
export const { tree } = built;
export const records = [...tree].filter(([, data]) => data.length > '{}'.length);

/** Starts a master on these znodes. Its agent still runs what it ran when the tree was built. */
export function recover(znodes: Znodes) {
  const cluster = new SmallCluster();
  for (const [path, data] of znodes)
    if (!cluster.coord.nodes.has(path)) cluster.coord.write('create', { path, data });
  // Long enough for the schedule to be due, and for the ended task to be archived.
  cluster.run(210_000);
  const { master, agent } = startMaster(cluster, built.attempts);
  const epoch = master.actor.epoch();
  /** Throws unless the master still leads, without interruption. */
  const run = (forMs: number) => {
    cluster.run(forMs);
    if (cluster.crashes.length > 0) throw cluster.crashes[0];
    assert.equal(master.actor.epoch(), epoch, 'the master has lost its leadership');
  };
  const ask = (endpoint: string, request: object = {}) => {
    const reply = cluster.send(endpoint, encode(request, 'json'));
    for (let ms = 0; reply.answer === undefined && ms < 2000; ms += 10) run(10);
    assert.ok(reply.answer, `${endpoint} got no reply`);
    return reply.answer;
  };
  run(3500);
  // This master has an empty history.
  ask('task.history', { acceptLoss: true });
  return { cluster, agent, run, ask, warnings: () => listServerProblems(ask('cluster.state')) };
}

/** Takes every record through the rest of its life, and throws unless a new task still runs. */
export function exercise(znodes: Znodes): void {
  const { cluster, agent, run, ask } = recover(znodes);
  const query = () => QUERIES.split(/\s+/).map((endpoint) => ask(endpoint));
  const framework = subscribe(cluster);
  query();
  ask('task.ends', { after: 'oldest' });
  ask('service.status', { name: web.name });
  ask('task.bulk', { do: 'release' });
  for (const name of ['blocked', 'held', 'array']) ask('task.explain', { taskId: getTaskId(name) });
  for (const attemptId of [...agent.attempts.keys()]) agent.finish(attemptId);
  run(500);
  // Repeats the submissions, whose ids are those of records that may have been skipped.
  for (const [endpoint, request] of REQUESTS) ask(endpoint, request);
  ask('task.bulk', { do: 'kill' });
  framework.scheduler.teardown();
  ask('task.bulk', { do: 'retry' });
  ask('service.remove', { name: web.name });
  const { taskId } = ask('task.submit', { name: 'new', command: 'true' });
  run(1000);
  query();
  assert.equal(ask('task.get', { taskId }).state, 'TASK_FINISHED');
}
