/** A leader opens a tree of release 1.0, in which each launch of a task has a znode of its own. */
import { afterEach, expect, test } from 'vitest';
import { OLDEST_CLUSTER_VERSION } from '#protocol/core/cluster-version.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { SmallCluster } from '../testing/small-cluster.ts';

const LAUNCHES = '/mesozoo/frameworks/tasks/tasks/';

let cluster: SmallCluster;
afterEach(() => expect(cluster.crashes).toEqual([]));

const readText = (path: string) => Buffer.from(cluster.coord.nodes.get(path)!.data).toString();
const read = (path: string) => JSON.parse(readText(path));
const write = (path: string, value: object) =>
  cluster.coord.write('set', { path, data: JSON.stringify(value) });
const statePath = (id: string) => treePaths.taskState(id as TaskId);
const listLaunchZnodes = () =>
  [...cluster.coord.nodes.keys()].filter((path) => path.startsWith(LAUNCHES));

/** Runs the tasks, kills the master, and rewrites the tree as release 1.0 has it. */
function createOldTree(...requests: object[]) {
  cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const agent = cluster.agent('a1', master, { cpus: 8 });
  cluster.run(4_000);
  const ids = requests.map((request) => cluster.submit({ name: 't', ...request }));
  cluster.run(50);
  for (const attemptId of agent.started) agent.run(attemptId);
  cluster.run(50);
  master.kill();
  for (const id of ids) {
    const { launches, ...state } = read(statePath(id));
    write(statePath(id), state);
    for (const [rank, launched] of (state.attempt.ranks ?? [state.attempt]).entries()) {
      const { attemptId, agentId, resources } = launched;
      const { phase, timeLimit, ...fields } = launches[rank];
      const node = {
        ...{ role: 'default', priority: 0, ...fields, agentId, resources, user: 'local' },
        info: agent.attempts.get(attemptId)!.message.info,
        stagedAtMs: state.attempt.stagedAtMs,
        chart: { value: phase, killRequested: false },
        pending: [],
      };
      cluster.coord.write('create', { path: LAUNCHES + attemptId, data: JSON.stringify(node) });
    }
  }
  cluster.coord.write('set', { path: treePaths.root, data: '' });
  return { master, agent, ids };
}

function endLaunch(path: string): void {
  const node = read(path);
  const status = {
    task_id: node.info.task_id,
    state: 'TASK_FINISHED',
    timestamp: node.stagedAtMs / 1000 + 1,
    exit_code: 0,
  };
  write(path, { ...node, chart: { ...node.chart, value: 'finished' }, pending: [status] });
}

function setPhase(id: string, state: string, value: string, killRequested = false): void {
  const node = read(statePath(id));
  write(statePath(id), { ...node, state, chart: { ...node.chart, value, killRequested } });
}

test.each<[string, (taskId: string, path: string) => void, object]>([
  ['is as its task', () => undefined, { state: 'TASK_RUNNING' }],
  ['has ended', (_, path) => endLaunch(path), { state: 'TASK_FINISHED' }],
  [
    'has missed a kill',
    (id) => setPhase(id, 'TASK_KILLING', 'killing', true),
    { state: 'TASK_KILLED' },
  ],
  [
    'has its agent back',
    (id) => setPhase(id, 'TASK_UNREACHABLE', 'unreachable'),
    { state: 'TASK_RUNNING' },
  ],
  ['is missing', (_, path) => cluster.coord.write('delete', { path }), { attempts: 2 }],
])('a launch that %s is folded into its task', (_, change, expected) => {
  const { master, ids } = createOldTree({});
  change(ids[0]!, listLaunchZnodes()[0]!);
  cluster.failOver(master);
  expect(cluster.get(ids[0]!)).toMatchObject({ attempts: 1, ...expected });
  expect([listLaunchZnodes(), readText(treePaths.root)]).toEqual([[], OLDEST_CLUSTER_VERSION]);
});

test('after a failure at any write, the next leader completes the migration and repeats no task', () => {
  const gang = { gang: { ranks: 2, perAgent: 2 } };
  for (let allowed = 0, hasFailed = true; hasFailed; allowed += 1) {
    const { master, agent, ids } = createOldTree({ timeoutSeconds: 600 }, gang, {});
    endLaunch(LAUNCHES + agent.started.at(-1));
    // The batcher may split a turn's writes after any group, so this cuts them after any operation.
    const { refuse } = cluster.coord;
    let count = 0;
    hasFailed = false;
    cluster.coord.refuse = (name, request, member) => {
      const operations = (request.operations ?? []) as { op: 'set'; path: string }[];
      const ofMigration = operations.filter(({ path }) => /^\/mesozoo($|.*\/tasks\/)/.test(path));
      if (hasFailed || count + ofMigration.length <= allowed) {
        count += ofMigration.length;
        return refuse(name, request, member);
      }
      for (const { op, ...fields } of ofMigration.slice(0, allowed - count))
        cluster.coord.write(op, fields);
      hasFailed = true;
      return 'DISK_FULL';
    };
    const next = cluster.failOver(master);
    // A failed write ends the leadership, and the master is elected again.
    cluster.lead(next);
    cluster.follow(next);
    cluster.run(1_000);
    cluster.coord.refuse = refuse;
    for (const attemptId of agent.attempts.keys()) agent.finish(attemptId);
    cluster.run(1_000);
    expect(agent.started, `after ${allowed} writes`).toHaveLength(4);
    for (const id of ids)
      expect(cluster.get(id), `task ${ids.indexOf(id)} after ${allowed} writes`).toMatchObject({
        state: 'TASK_FINISHED',
        attempts: 1,
      });
    expect([listLaunchZnodes(), readText(treePaths.root)]).toEqual([[], OLDEST_CLUSTER_VERSION]);
    expect(hasFailed || allowed > 8).toBe(true);
  }
});

test('a running master of an old release stops the migration before its first write', () => {
  const { master, ids } = createOldTree({});
  const before = readText(statePath(ids[0]!));
  cluster.coord.write('create', {
    path: `${treePaths.masters}/${treePaths.masterPrefix}0000000099`,
    data: JSON.stringify({ id: 'old', mesozoo_version: '1.0.0' }),
  });
  expect(() => cluster.failOver(master)).toThrow('did not happen');
  expect(String(cluster.crashes.splice(0))).toMatch(/master old runs.*stop mesozoo on all hosts/);
  expect([readText(statePath(ids[0]!)), readText(treePaths.root)]).toEqual([before, '']);
});
