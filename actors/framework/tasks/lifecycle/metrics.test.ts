/** Tests the task scheduling delay (TSD) and the task success rate (TSR). */
import { expect, test } from 'vitest';
import type { AttemptId, TaskId } from '#protocol/core/ids.ts';
import { NOTHING } from '#protocol/resources/resources.ts';
import { submitRequest } from '#protocol/tasks/task-request.ts';
import { type TaskPhase, taskChart } from '../model/chart.ts';
import type { Task } from '../model/task.ts';
import { MetricsCollector } from './metrics.ts';

const NOW = 10_000;

function taskIn(value: TaskPhase, queue = 'default', more: Partial<Task> = {}): Task {
  return {
    id: 't' as TaskId,
    owner: 'local',
    order: 1,
    submittedAtMs: 1000,
    request: submitRequest.parse({ name: 't', command: 'true', queue }),
    chart: taskChart.restore({
      value,
      context: { attemptsLeft: 0, killRequested: false, held: false },
    }),
    attempts: 1,
    history: [],
    pins: 0,
    ...more,
  };
}
function ran(value: TaskPhase, startedAtMs: number, endedAtMs: number): Task {
  const attempt = {
    attemptId: 't.1' as AttemptId,
    agentId: 'a' as never,
    hostname: 'h',
    resources: NOTHING,
    stagedAtMs: 1000,
    startedAtMs,
    endedAtMs,
  };
  return taskIn(value, 'default', { attempt });
}
test('without tasks, every ratio is null', () => {
  expect(new MetricsCollector({ wallMs: () => NOW }).report()).toMatchObject({
    taskSchedulingDelay: { ratio: null, secondsMean: null, secondsP50: null, secondsP99: null },
    taskSuccessRate: null,
    counters: {},
    queues: {},
  });
});

test('the success rate is finished over ended; the delay ratio is execution time over time since submission', () => {
  const metrics = new MetricsCollector({ wallMs: () => NOW });
  // Submitted at 1 s: waited 1 s and ran 3 s; waited 0 s and ran 4 s; never ran.
  for (const task of [ran('finished', 2000, 5000), ran('failed', 1000, 5000), taskIn('killed')])
    metrics.onRecovered(task);
  const report = metrics.report();
  expect(report.taskSuccessRate).toBeCloseTo(1 / 3, 5);
  expect(report.taskSchedulingDelay.ratio).toBe(7 / 8);
});

test('tasks that never started are counted apart from the success rate', () => {
  const metrics = new MetricsCollector({ wallMs: () => NOW });
  const unstarted = (['killed', 'failed'] as const).map((end) => taskIn(end, 'q', { attempts: 0 }));
  for (const task of [ran('finished', 2000, 5000), ran('failed', 1000, 5000), ...unstarted])
    metrics.onRecovered(task);
  expect(metrics.report()).toMatchObject({ taskSuccessRate: 0.5, tasksNeverStarted: 2 });
  expect(metrics.outcomes('lastHour').get('')).toMatchObject({ neverStarted: 2, failed: 2 });
});

test('delays in seconds: mean and nearest-rank percentiles; clock skew causes no negative delay', () => {
  const metrics = new MetricsCollector({ wallMs: () => NOW });
  const task = taskIn('running');
  for (let second = 1; second <= 100; second++) metrics.onStarted(task, 1000 + second * 1000);
  metrics.onStarted(task, 0);
  const { secondsMean, secondsP50, secondsP99 } = metrics.report().taskSchedulingDelay;
  expect([secondsMean, secondsP50, secondsP99]).toEqual([50, 50, 99]);
});

test('a queue is reported while it has tasks, and dropped with its last one', () => {
  const metrics = new MetricsCollector({ wallMs: () => NOW });
  const waiting = taskIn('queued', 'q');
  metrics.onAdded(waiting);
  metrics.onAllocated(waiting, { ...NOTHING, cpus: 0.3, mem: 32 });
  expect(metrics.report().queues.q).toMatchObject({ waiting: 1, running: 0, allocatedCpus: 0.3 });
  waiting.chart = taskChart.restore({
    value: 'running',
    context: { attemptsLeft: 0, killRequested: false, held: false },
  });
  metrics.onStateChanged(waiting, 'TASK_QUEUED');
  expect(metrics.report().queues.q).toMatchObject({ waiting: 0, running: 1 });
  metrics.onFreed(waiting, { ...NOTHING, cpus: 0.3, mem: 32 });
  metrics.onRemoved(waiting);
  expect(metrics.report().queues).toEqual({});
});

test('recent outcomes are summed by role with subroles, and include recovered tasks', () => {
  const hour = 3_600_000;
  const clock = { wallMs: () => 2 * hour };
  const metrics = new MetricsCollector(clock);
  const ended = (value: TaskPhase, queue: string, agoMs: number) => {
    const endedAtMs = clock.wallMs() - agoMs;
    const task = ran(value, endedAtMs - 3000, endedAtMs);
    return {
      ...task,
      request: { ...task.request, queue },
      submittedAtMs: endedAtMs - 4000,
      endedAtMs,
    };
  };
  for (const task of [
    ended('finished', 'team/a', 10_000),
    ended('failed', 'team/b', 20_000),
    ended('finished', 'team', hour / 2),
    ended('failed', 'x//y', 1.5 * hour),
  ])
    metrics.onRecovered(task);
  const reported = (span?: 'lastMinute' | 'lastHour') =>
    Object.fromEntries(
      [...metrics.outcomes(span)].map(([role, { ended, finished }]) => [role, [finished, ended]]),
    );
  expect(reported('lastMinute')).toEqual({
    '': [1, 2],
    team: [1, 2],
    'team/a': [1, 1],
    'team/b': [0, 1],
  });
  expect(reported('lastHour')).toEqual({ ...reported('lastMinute'), '': [2, 3], team: [2, 3] });
  expect(reported()).toEqual({ ...reported('lastHour'), '': [2, 4], default: [0, 1] });
  expect(metrics.outcomes('lastMinute').get('team')).toMatchObject({
    runSeconds: 6,
    sinceSubmissionSeconds: 8,
    started: 2,
    delaySeconds: 2,
  });
  expect(metrics.report().taskSchedulingDelay).toMatchObject({ ratio: 0.75, secondsMean: 1 });
});
