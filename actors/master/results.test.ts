/** What programs need from a task: its report and labels, a retry policy, and trace context. */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import type { StatusUpdate } from '#protocol/agents/messages.ts';
import { encode } from '#protocol/core/codec.ts';
import { limits } from '#protocol/core/limits.ts';
import type { TaskSummary } from '#protocol/tasks/task-completion.ts';
import { type RunningMaster, SmallCluster } from './testing/small-cluster.ts';

let cluster: SmallCluster;
let master: RunningMaster;

beforeEach(() => {
  cluster = new SmallCluster();
  master = cluster.master('m1');
  cluster.lead(master);
});
afterEach(() => expect(cluster.crashes).toEqual([]));

/** Starts an agent whose attempts end at once. Returns the list of its launches. */
function endAttemptsWith(exitCode: number, fields: Partial<StatusUpdate> = {}) {
  const launches: { atMs: number; env: Record<string, string | undefined> }[] = [];
  const agent = cluster.agent('a1', master);
  agent.onLaunch = ({ attemptId, info }) => {
    const { variables = [] } = info.command!.environment ?? {};
    const env = Object.fromEntries(variables.map(({ name, value }) => [name, value]));
    launches.push({ atMs: cluster.world.clock.monotonicMs(), env });
    agent.status(attemptId, exitCode === 0 ? 'TASK_FINISHED' : 'TASK_FAILED', {
      exitCode,
      ...fields,
    });
  };
  cluster.run(500);
  return launches;
}

const wait = (...taskIds: string[]) => cluster.ask('task.wait', { taskIds }).tasks as TaskSummary[];
const labels = { order: '17' };
const order = { name: 'order', keepsReport: true, labels };

describe('the report and the labels', () => {
  test.each([
    ['a task', {}, ''],
    ['a gang', { gang: { ranks: 2, perAgent: 2 } }, ''],
    ['an element', { array: { indices: '1-2' } }, '_2'],
  ])('of %s come with wait and the final event, but not for another user', (_, fields, suffix) => {
    const report = { report: 'paid', reportTruncated: true, reportAltered: true };
    endAttemptsWith(0, report);
    const taskId = cluster.submit({ ...order, ...fields }) + suffix;
    expect(wait(taskId)).toMatchObject([{ ...report, labels }]);
    expect(cluster.events.findLast((event) => event.taskId === taskId)).toMatchObject({
      ...report,
      labels,
    });
    cluster.ask('user.add', { name: 'ada' });
    const seen = [
      cluster.ask('as.ada.task.wait', { taskIds: [taskId] }),
      cluster.ask('as.ada.task.get', { taskId }),
    ];
    expect(seen).toMatchObject([{ ended: true }, { redacted: true }]);
    expect(JSON.stringify(seen)).not.toMatch(/report|labels/);
  });

  test.each([
    [10, false],
    [limits.reportBytes / 2, true],
  ])('%i two-byte characters without a mark are truncated: %s', (count, expected) => {
    endAttemptsWith(0, { report: 'ä'.repeat(count) });
    expect(wait(cluster.submit(order))[0]!.reportTruncated).toBe(expected);
  });

  test('are marked as omitted beyond the size of a reply', () => {
    const report = '"'.repeat(limits.reportBytes);
    endAttemptsWith(0, { report, reportTruncated: false });
    const ids = Array.from({ length: 40 }, () => cluster.submit(order));
    const omitted = wait(...ids).filter((task) => task.report !== report);
    expect(omitted.map((task) => task.omitted)).toEqual(Array(37).fill(['report', 'labels']));
    expect(wait(omitted[0]!.taskId)).toMatchObject([{ report, labels, reportTruncated: false }]);
  });

  test('very large labels are marked as omitted', () => {
    endAttemptsWith(0, { report: 'paid' });
    const large = Object.fromEntries(Array.from({ length: 20 }, (_, at) => [at, 'x'.repeat(4000)]));
    const [end] = wait(cluster.submit({ ...order, labels: large, sealedEnv: { A: 'a' } }));
    for (const one of [end, cluster.events.at(-1)])
      expect(one).toMatchObject({ report: 'paid', omitted: ['labels'] });
  });
});

describe('retries', () => {
  const retry = {
    attempts: 5,
    delaySeconds: 1,
    backoffFactor: 3,
    maxDelaySeconds: 12,
    nonRetryableExitCodes: [65],
  };

  test.each([{}, { array: { indices: '1' } }, { gang: { ranks: 2, perAgent: 2 } }])(
    'back off up to the limit, also across a failover: %o',
    (fields) => {
      const launches = endAttemptsWith(1);
      const taskId = cluster.submit({ name: 'a', retry, ...fields }) + (fields.array ? '_1' : '');
      cluster.run(5000);
      expect(cluster.ask('task.explain', { taskId }).summary).toMatch(
        /^attempt 3 of 5 .* factor of 3, up to 12 s/,
      );
      cluster.failOver(master);
      cluster.run(25_000);
      const starts = launches.filter((_, at) => at % (fields.gang?.ranks ?? 1) === 0);
      const delays = starts
        .slice(1)
        .map(({ atMs }, at) => Math.floor((atMs - starts[at]!.atMs) / 1000));
      expect(delays).toEqual([1, 3, 9, 12]);
    },
  );

  test.each([{}, { gang: { ranks: 2, perAgent: 2 } }])('end at a named exit code: %o', (fields) => {
    endAttemptsWith(65);
    const taskId = cluster.submit({ name: 'a', retry, ...fields });
    expect(wait(taskId)).toMatchObject([{ state: 'TASK_FAILED', exitCode: 65, attempts: 1 }]);
    expect(cluster.ask('task.explain', { taskId }).summary).toContain(
      'exit code 65 is not retried',
    );
  });
});

describe('trace context', () => {
  const trace = { traceparent: `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`, tracestate: 'a=1' };
  const publish = (fields: object) => {
    const payload = encode({ name: 'a', command: 'true', ...fields }, 'json');
    cluster.world.ports('sender').transport.publish('mz.task.submit', payload, { trace });
    cluster.run(500);
  };

  test('reaches every attempt and event across a failover, and is not compared by a key', () => {
    const launches = endAttemptsWith(1);
    const fields = {
      array: { indices: '1-2' },
      retry: { attempts: 2, delaySeconds: 5 },
      idempotencyKey: 'key',
    };
    publish(fields);
    cluster.failOver(master);
    wait(cluster.submit({ name: 'a', ...fields }));
    const env = { TRACEPARENT: trace.traceparent, TRACESTATE: trace.tracestate };
    expect(launches).toMatchObject(Array(4).fill({ env }));
    for (const event of cluster.events) expect(event).toMatchObject(trace);
  });

  test.each([
    ['env', 'own'],
    ['sealedEnv', undefined],
  ])('does not override %s', (field, expected) => {
    const launches = endAttemptsWith(0);
    publish({ [field]: { TRACEPARENT: 'own' } });
    const { TRACEPARENT, TRACESTATE } = launches[0]!.env;
    expect([TRACEPARENT, TRACESTATE]).toEqual([expected, undefined]);
  });

  test('comes with the event of a refusal', () => {
    publish({ comand: 'true' });
    expect(cluster.events).toMatchObject([{ state: 'TASK_ERROR', ...trace }]);
  });
});
