/**
 * Whatever well-formed messages a joined host sends, the leader survives, its ledger stays
 * consistent, and tasks on other hosts continue.
 */

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { pack } from '#protocol/core/codec.ts';
import { formatVersions } from '#protocol/core/formats.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import { taskReasons } from '#protocol/tasks/task-states.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { scaleRuns } from '#tests/long-form.ts';
import { TestFramework } from '../../framework/testing/test-framework.ts';
import { SmallCluster, subjects } from '../testing/small-cluster.ts';

const [GOOD, EVIL] = ['good-M00000001-S0', 'evil-M00000002-S0'];
const one = fc.constantFrom;
const amount = one(0, 1e-9, 0.5, 3, 5000, limits.memMiBMax);
const word = one('', 'x', '__proto__', 'constructor', '*', 'a b\n', GOOD);
/** An index, which is resolved to an existing attempt when the message is sent. */
const attemptId = fc.nat(7);
const resources = fc.record(
  {
    cpus: amount,
    mem: amount,
    disk: amount,
    gpus: amount,
    licence: amount,
    ports: one([], [[0, 65_535]], [[31_000, 31_000]]),
  },
  { requiredKeys: ['cpus', 'mem', 'disk', 'gpus', 'ports'] },
);
const state = one('STARTING', 'RUNNING', 'KILLING', 'FINISHED', 'FAILED', 'KILLED', 'LOST').map(
  (name) => `TASK_${name}`,
);
const update = fc.record(
  {
    attemptId,
    state,
    number: one(1, 2, 3, 50),
    atMs: one(0, 1.7e12, 8.64e15),
    reason: one(...taskReasons),
    message: word,
    exitCode: one(-1, 0, 2 ** 50),
    signal: word,
    pid: one(0, 2 ** 50),
    details: one({}, { healthy: false }),
    checks: one({ failures: 9 }),
    used: fc.record({
      cpuSeconds: one(0, 1e11, Number.MAX_VALUE),
      memMiB: amount,
      wallSeconds: amount,
    }),
  },
  { requiredKeys: ['attemptId', 'state', 'number', 'atMs'] },
);
const of = (type: string, fields = {}) => fc.record({ type: fc.constant(type), ...fields });
const report = fc.tuple(update, resources, fc.boolean()).map(([sent, held, isReported]) => ({
  ...sent,
  resources: held,
  unacknowledged: isReported ? [sent] : [],
}));
const message = fc.oneof(
  { weight: 4, arbitrary: of('status', { update }) },
  of('statuses', { updates: fc.array(update, { maxLength: 4 }) }),
  of('register', {
    attempts: fc.array(report, { maxLength: 3 }),
    info: fc.record({
      hostname: word,
      ip: word,
      version: word,
      total: resources,
      messenger: one(formatVersions.agentProtocol),
      attributes: fc.dictionary(word, word, { maxKeys: 2 }),
    }),
  }),
  { weight: 2, arbitrary: of('epochAccepted') },
  of('pong', { externallyUsed: resources }),
  of('usage', {
    cpus: amount,
    memMiB: amount,
    attempts: fc.array(fc.record({ attemptId, cpuSeconds: amount, cpus: amount, memMiB: amount })),
  }),
  of('presence', { state: word, available: resources }),
  of('message', { attemptId, data: word }),
  of('draining'),
  of('leaving', { restarts: fc.boolean() }),
);

test('no forged message from a host harms the leader or a task on another host', async () => {
  const step = fc.tuple(message, one(1, 1, 300, 3000));
  await fc.assert(
    fc.property(fc.array(step, { minLength: 10, maxLength: 30 }), (steps) => {
      const cluster = new SmallCluster();
      const master = cluster.master('m1');
      cluster.lead(master);
      const [good, evil] = [cluster.agent(GOOD, master), cluster.agent(EVIL, master)];
      const on = (equals: string) => ({ constraints: [{ attribute: 'agentId', equals }] });
      const theirs = cluster.submit({ name: 'theirs', ...on(GOOD) });
      cluster.submit({
        name: 'own',
        ...on(EVIL),
        array: { indices: '1-9' },
        retry: { attempts: 3 },
      });
      new TestFramework(cluster.world, 'f', {});
      cluster.run(500);
      good.run(cluster.attempt(theirs));
      const named = (_: string, value: unknown) => {
        const ids = [...good.started, ...evil.started.toReversed()];
        return _ === 'attemptId' ? ids[(value as number) % ids.length] : value;
      };
      for (const [sent, pauseMs] of steps) {
        const whole = {
          ...JSON.parse(JSON.stringify(sent), named),
          agentId: EVIL,
          epoch: evil.epoch,
        };
        evil.ports.transport.publish(subjects.toMaster(master.id, 'evil'), pack(whole));
        cluster.run(pauseMs);
        expect(cluster.crashes).toEqual([]);
      }
      master.actor.invariants();
      for (const name of ['cluster.state', 'metrics.get', 'task.list', 'task.usage', 'role.list'])
        expect(cluster.ask(name, {}).error, name).toBeUndefined();
      cluster.failOver(master);
      expect([cluster.crashes, cluster.get(theirs).state]).toEqual([[], 'TASK_RUNNING']);
    }),
    { numRuns: scaleRuns(15) },
  );
}, 120_000);

const padding = 'x'.repeat(limits.statusDetailsBytes);
test.each([
  { container: { id: 'c', network: 'n', padding } },
  { checks: { failures: 0, padding } },
  { used: { cpuSeconds: 0, padding } },
  { checks: { failures: 1 }, message: '\u0001'.repeat(2000) },
])('the updates of the ranks of a gang cannot overfill its znode (%#)', (fields) => {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const evil = cluster.agent(EVIL, master, { cpus: 100, mem: 100_000 });
  cluster.run(4_000);
  const gang = { ranks: 100, perAgent: 100 };
  const taskId = cluster.submit({ name: 'gang', gang, healthCheck: { command: 'true' } });
  cluster.run(100);
  expect(evil.started).toHaveLength(100);
  const epoch = master.actor.epoch();
  const state = 'used' in fields ? 'TASK_FINISHED' : 'TASK_RUNNING';
  for (const attemptId of evil.started) evil.status(attemptId, state, fields);
  cluster.run(100);
  const { data } = cluster.coord.nodes.get(treePaths.taskState(taskId as TaskId))!;
  expect([cluster.crashes, master.actor.epoch()]).toEqual([[], epoch]);
  expect(data.length).toBeLessThan(limits.znodeDataBytes / 2);
});
