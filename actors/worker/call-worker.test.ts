import { expect, test } from 'vitest';
import { pack } from '#protocol/core/codec.ts';
import { limits } from '#protocol/core/limits.ts';
import type {
  Assignment,
  WorkerOrder,
  WorkerReport,
} from '#protocol/tasks/calls/worker-messages.ts';
import { FakeClock } from '../testing/fake-clock.ts';
import { ACKNOWLEDGEMENT_WAIT_MS } from './call-worker.ts';
import {
  createAssignment,
  createOrder,
  HostedWorker,
  SERVICE_GRACE_MS,
} from './testing/hosted-worker.ts';

const FINISHED = { outcome: 'finished' } as const;

function setUp() {
  const clock = new FakeClock();
  const hosted = new HostedWorker(clock);
  const { worker } = hosted;
  const reports: WorkerReport[] = [];
  const connection = { send: (one: WorkerReport) => reports.push(one), isCongested: () => false };
  worker.setConnection(connection);
  const order = (fields: Partial<WorkerOrder>) => worker.receive(createOrder(fields));
  const assign = (sequences: number[], fields: Partial<Assignment> = {}, after = 0) =>
    order({ assignments: sequences.map((one) => createAssignment(one, fields)), after });
  /** Lets time pass, and returns the reports since the last call. */
  const take = (durationMs = 1) => {
    clock.advance(durationMs);
    return reports.splice(0);
  };
  const takeOutcomes = (durationMs?: number) =>
    take(durationMs).flatMap(({ results }) => results.map((one) => [one.sequence, one.outcome]));
  return { clock, hosted, worker, connection, reports, order, assign, take, takeOutcomes };
}

test('each sequence starts once, after its journal entry, and none that follows a lost order', () => {
  const { hosted, assign } = setUp();
  const journalled: number[] = [];
  hosted.onStart = () => journalled.push(hosted.journal.started);
  assign([1, 2]);
  assign([1, 2]);
  assign([7], {}, 5);
  expect(hosted.started).toEqual([1, 2]);
  assign([2, 5, 7], {}, 1);
  expect(hosted.started).toEqual([1, 2, 5, 7]);
  expect(journalled).toEqual(hosted.started);
});

test('it aborts a call that an earlier leader has given up', () => {
  const { hosted, order, assign } = setUp();
  assign([1, 2]);
  order({ epoch: 2, oldest: 2 });
  expect(hosted.aborts).toEqual([[1, 'aborted']]);
});

test('between two long synchronous functions, it reports, and obeys a kill and a stop', () => {
  const { clock, hosted, worker, reports, order, assign, takeOutcomes } = setUp();
  const reportedAtStart: unknown[] = [];
  hosted.onStart = ({ sequence }) => {
    reportedAtStart.push(reports.flatMap(({ results }) => results.map((one) => one.sequence)));
    clock.skip(10_000);
    worker.end(sequence, FINISHED);
    if (sequence === 3) clock.soon(() => worker.stop());
  };
  assign([1, 2, 3, 4]);
  order({ aborted: [2] });
  expect(takeOutcomes(20_000)).toEqual([
    [1, 'finished'],
    [2, 'aborted'],
    [3, 'finished'],
    [4, 'refused'],
  ]);
  expect(reportedAtStart).toEqual([[], [1, 2]]);
});

test('a poll is answered at once, and assignments with their results or shortly after', () => {
  const { worker, order, assign, take } = setUp();
  order({ epoch: 4, isPoll: true, needsDeclaration: true });
  expect(take()).toMatchObject([{ state: { epoch: 4, declaration: '{"functions":[]}' } }]);
  assign([1, 2, 3]);
  expect(take()).toEqual([]);
  expect(take(50)).toEqual([{ state: { epoch: 1, received: 3 }, results: [], updates: [] }]);
  assign([4]);
  for (const sequence of [4, 1]) worker.end(sequence, FINISHED);
  const together = { state: { received: 4 }, results: [{ sequence: 4 }, { sequence: 1 }] };
  expect(take(1000)).toMatchObject([together]);
  order({ acknowledged: [1] });
  expect(take(1000)).toEqual([]);
});

test('it becomes ready once, and exits with the reason of a refusal', () => {
  const { hosted, order } = setUp();
  order({ isAccepted: true });
  order({ isAccepted: true });
  expect(hosted.acceptances).toBe(1);
  order({ refusal: 'it is taken' });
  expect(hosted.exit?.failure).toContain('it is taken');
});

test('a new connection gets the results that the master has not acknowledged', () => {
  const { worker, connection, order, assign, takeOutcomes } = setUp();
  assign([1, 2, 3]);
  for (const sequence of [1, 2, 3]) worker.end(sequence, FINISHED);
  takeOutcomes();
  order({ acknowledged: [3], oldest: 2 });
  worker.setConnection(connection);
  expect(takeOutcomes()).toEqual([[2, 'finished']]);
});

test('large results are split into reports that each fit into a message', () => {
  const { worker, assign, take } = setUp();
  assign([1, 2, 3]);
  const result = JSON.stringify('é'.repeat(limits.callResultBytes / 2 - 1));
  for (const sequence of [1, 2, 3]) worker.end(sequence, { ...FINISHED, result });
  const reports = take();
  expect(reports.flatMap(({ results }) => results)).toHaveLength(3);
  for (const report of reports) expect(pack(report).length).toBeLessThan(limits.pageBytes);
});

test('a killed call never starts, or gets one abort and then has no result', () => {
  const { hosted, worker, order, assign, takeOutcomes } = setUp();
  assign([1]);
  order({ assignments: [createAssignment(2)], after: 1, aborted: [1, 2] });
  order({ aborted: [1, 2] });
  expect([hosted.started, hosted.aborts]).toEqual([[1], [[1, 'aborted']]]);
  expect(takeOutcomes()).toEqual([[2, 'aborted']]);
  worker.end(1, { ...FINISHED, result: '"incomplete"' });
  expect(takeOutcomes()).toEqual([[1, 'aborted']]);
});

test('the master decides about a call that ignores its kill, and the stop does not wait for it', () => {
  const { hosted, worker, order, assign, take } = setUp();
  assign([1]);
  order({ aborted: [1] });
  expect(take(60_000).some(({ state }) => state?.isStopping)).toBe(false);
  worker.stop();
  take();
  expect(hosted.exit).toEqual({ failure: undefined });
});

test('a call that follows its time limit leaves the worker running', () => {
  const { hosted, worker, assign, takeOutcomes } = setUp();
  assign([1], { timeoutMs: 1000 });
  takeOutcomes(999);
  expect(hosted.aborts).toEqual([]);
  takeOutcomes(4000);
  expect(hosted.aborts).toEqual([[1, 'timedOut']]);
  worker.end(1, FINISHED);
  expect(takeOutcomes(3_600_000)).toEqual([[1, 'timedOut']]);
  expect(hosted.exit).toBeUndefined();
});

test('calls that ignore their time limit get no result, and the worker exits after the others', () => {
  const { hosted, worker, order, assign, take, takeOutcomes } = setUp();
  assign([1, 2], { timeoutMs: 1000 });
  assign([3]);
  expect(take(6001).at(-1)).toMatchObject({ state: { isStopping: true }, results: [] });
  expect(hosted.journal.timedOut).toEqual([1, 2]);
  worker.end(3, FINISHED);
  expect(takeOutcomes()).toEqual([[3, 'finished']]);
  expect(hosted.exit).toBeUndefined();
  order({ acknowledged: [3] });
  expect(hosted.exit?.failure).toContain('call 101 of the function "echo"');
});

test('the other calls then have only the grace period of the service', () => {
  const { hosted, assign, take } = setUp();
  assign([1], { timeoutMs: 1000 });
  assign([2]);
  take(6000 + SERVICE_GRACE_MS - 1);
  expect(hosted.exit).toBeUndefined();
  take(2);
  expect(hosted.exit?.failure).toBeDefined();
});

test('a stopping worker refuses calls, and exits only when an agent has its results', () => {
  const { hosted, worker, connection, assign, take, takeOutcomes } = setUp();
  assign([1]);
  worker.stop();
  assign([2]);
  expect(takeOutcomes()).toEqual([[2, 'refused']]);
  expect(hosted.journal.started).toBe(1);
  worker.setConnection(undefined);
  worker.end(1, FINISHED);
  take(10 * ACKNOWLEDGEMENT_WAIT_MS);
  worker.setConnection(connection);
  expect(takeOutcomes()).toContainEqual([1, 'finished']);
  expect(hosted.exit).toBeUndefined();
  take(ACKNOWLEDGEMENT_WAIT_MS);
  expect(hosted.exit).toEqual({ failure: undefined });
});

test('output and progress are reported when they have changed, to a new leader, and in the result', () => {
  const { worker, order, assign, take } = setUp();
  assign([1]);
  take(100);
  worker.print(1, 'stdout', 'a');
  worker.print(1, 'stdout', 'é');
  worker.setProgress(1, '0.5');
  const update = { sequence: 1, progress: '0.5', stdout: { tail: 'aé', bytes: 3 } };
  expect(take(10_000)).toEqual([{ results: [], updates: [update] }]);
  order({ epoch: 2 });
  expect(take(10_000)).toEqual([{ results: [], updates: [update] }]);
  for (let line = 0; line < 100; line++) worker.print(1, 'stderr', '€'.repeat(1000));
  worker.end(1, FINISHED);
  worker.print(1, 'stdout', 'late');
  const stderr = { tail: '€'.repeat(Math.floor(limits.callOutputBytes / 3)), bytes: 300_000 };
  expect(take(10_000)).toMatchObject([{ results: [{ ...update, stderr }], updates: [] }]);
});
