/**
 * Prints a leading master's longest turn, in cpu time, during each operation whose work grows with
 * the data (docs/design/masters.md#bounded-turns). The master is real; the quorum, the agents and
 * the network are virtual.
 *
 *   npm run bench -- turns [--tasks 100000] [--agents 5000] [--only queue,running]
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { HISTORY_FILE, HistoryDatabase } from '#runtime/storage/history/database.ts';
import { SqliteHistory } from '#runtime/storage/history/store.ts';
import { MeasuredCluster } from './measured-cluster.ts';
import { printLongestTurns } from './turn-recorder.ts';

const { values } = parseArgs({
  options: {
    tasks: { type: 'string', default: '100000' },
    agents: { type: 'string', default: '5000' },
    only: { type: 'string' },
    help: { type: 'boolean' },
  },
});
const [tasks, agents] = [Number(values.tasks), Number(values.agents)];
const ARCHIVED_PER_TASK = 10;
const QUERIES = `task.list task.usage task.stats task.search metrics.get role.list role.shares
  user.audit cluster.state cluster.agents cluster.overview cluster.search cluster.frameworks`;

const scenarios: Record<string, () => void> = {
  queue() {
    const cluster = new MeasuredCluster();
    const taskId = cluster.submit({ name: 'root', held: true });
    cluster.submitMany(tasks, () => ({ dependsOn: [{ taskId, when: 'ended' }] }));
    cluster.ask('unblock the dependents of one task', 'task.kill', { taskId });
    for (const endpoint of QUERIES.split(/\s+/)) cluster.ask(endpoint, endpoint, {});
    const last = cluster.submit({ name: 'last' });
    cluster.ask('task.explain', 'task.explain', { taskId: last });
    cluster.ask('list by pattern', 'task.list', { name: '*?*?*?*?*?*x' });
    cluster.ask('search by pattern', 'task.search', { search: '*?*?*?*?*?*x' });
    cluster.ask('30 lists at once', 'task.list', { order: 'newest', limit: 500 }, 30);
    cluster.ask('200 usage reports at once', 'task.usage', {}, 200);
    cluster.ask('policy.set', 'policy.set', { policy: 'lrf' });
    cluster.measure('failover', () => cluster.replaceLeader());
    cluster.ask('bulk dry run', 'task.bulk', { do: 'kill', dryRun: true });
    cluster.ask('bulk kill', 'task.bulk', { do: 'kill' });
  },
  chain() {
    const cluster = new MeasuredCluster();
    const taskId = cluster.submit({ name: 'root', held: true });
    const last = cluster.submitMany(tasks, (_, before = taskId) => ({ dependsOn: [before] }));
    const changes = { dependsOn: [last] };
    cluster.ask('look for a cycle', 'task.change', { taskId, changes });
    cluster.ask('fail a chain', 'task.kill', { taskId });
  },
  timers() {
    const cluster = new MeasuredCluster();
    const taskId = cluster.submit({ name: 'holder', held: true });
    const beginAtMs = cluster.world.clock.wallMs() + 60_000;
    cluster.submitMany(tasks, () => ({ beginAtMs, lease: { taskId } }));
    cluster.measure('one begin time', () => cluster.run(60_000));
    cluster.ask('end a lease', 'task.kill', { taskId });
  },
  arrays() {
    const cluster = new MeasuredCluster();
    const array = { indices: '0-999999' };
    const taskId = cluster.submitMany(tasks / 500, () => ({ held: true, array }));
    cluster.ask('kill selected elements', 'task.kill', { taskId, elements: '0-499999' });
    cluster.ask('release arrays', 'task.bulk', { do: 'release' });
    cluster.ask('kill arrays', 'task.bulk', { do: 'kill' });
    cluster.ask('retry arrays', 'task.bulk', { do: 'retry' });
  },
  running() {
    const cluster = new MeasuredCluster();
    cluster.addAgents(agents, Math.ceil(tasks / agents));
    const resources = { cpus: 1, mem: 1 };
    const taskId = cluster.submit({ name: 'a', resources, array: { indices: `1-${tasks}` } });
    cluster.measure('start an array', () => undefined);
    const waiting = cluster.submitMany(tasks / 50, () => ({ resources, queue: 'other' }));
    cluster.ask('task.explain', 'task.explain', { taskId: waiting });
    for (const endpoint of QUERIES.split(/\s+/)) cluster.ask(endpoint, endpoint, {});
    const first = cluster.submit({ name: 'first', held: true });
    const last = cluster.submitMany(1000, (_, before = first) => ({ dependsOn: [before, taskId] }));
    const changes = { dependsOn: [last] };
    cluster.ask('look for a cycle beside an array', 'task.change', { taskId: first, changes });
    cluster.ask('change an array', 'task.change', { taskId, changes: { timeoutSeconds: 9000 } });
    cluster.measure('failover', () => cluster.replaceLeader());
    cluster.measure('lose all agents', () => cluster.silenceAgents(true));
    cluster.measure('regain all agents', () => cluster.silenceAgents(false));
    cluster.ask('preempt', 'policy.set', { policy: 'drf' });
    cluster.ask('kill an array', 'task.kill', { taskId });
  },
  shapes() {
    const cluster = new MeasuredCluster();
    cluster.addAgents(agents, 1);
    const like = '(.?){30}x';
    cluster.measure('distinct requests that fit nowhere', () => {
      cluster.submitMany(tasks / 50, (at) => ({ resources: { cpus: 2, mem: 1 + at } }));
    });
    cluster.ask('a pattern as constraint', 'task.submit', {
      name: 'a',
      command: 'true',
      constraints: Array(8).fill({ attribute: 'hostname', like: `${like}|.*` }),
      gang: { ranks: 2 },
    });
    cluster.measure('one more agent', () => {
      cluster.addAgents(1, 1);
      cluster.submit({ name: 'fits' });
    });
    cluster.ask('policy.set', 'policy.set', { policy: 'drf' });
    cluster.ask('task.plan', 'task.plan', { name: 'a', command: 'true', resources: { cpus: 2 } });
  },
  history() {
    const directory = mkdtempSync(join(tmpdir(), 'mesozoo-bench-'));
    fillHistory(directory, ARCHIVED_PER_TASK * tasks);
    const history = new SqliteHistory(directory, console);
    const cluster = new MeasuredCluster(history);
    cluster.ask('list without a match', 'task.list', { name: '*x*', order: 'newest' });
    cluster.ask('bulk retry without a match', 'task.bulk', { do: 'retry' });
    cluster.ask('first search', 'task.search', { search: 'x' });
    void history.close();
    rmSync(directory, { recursive: true });
  },
};

function fillHistory(directory: string, count: number): void {
  const database = new HistoryDatabase(join(directory, HISTORY_FILE));
  const nowMs = Date.now();
  const records = Array.from({ length: count }, (_, number) => ({
    ...{ id: `task-${number}`, name: `task-${number}`, number, serial: number, endedAtMs: nowMs },
    ...{ epoch: 0, digest: '', keyUntilMs: 0, position: 0, array: '', agentId: '', body: '{}' },
    ...{ state: 'TASK_FINISHED' as const, queue: 'default', owner: 'local' },
  }));
  database.write({ records, nowMs, oldestMs: 0, bytesMax: Number.MAX_SAFE_INTEGER });
  database.close();
}

if (values.help) {
  console.log(`options: --tasks N, --agents N, --only ${Object.keys(scenarios)}`);
  process.exit(0);
}
for (const name of values.only?.split(',') ?? Object.keys(scenarios)) {
  console.log(name);
  scenarios[name]!();
  await printLongestTurns();
}
