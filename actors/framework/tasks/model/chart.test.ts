/** Checks that the memoized transitions match those of the statechart. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { createActor } from 'xstate';
import { taskMachine } from '#machines/scheduling/task.ts';
import { createTaskChart, type TaskEventType, taskChart } from './chart.ts';

const events: TaskEventType[] = [
  'DEPENDENCIES_FINISHED',
  'DEPENDENCY_FAILED',
  'POSTPONED',
  'BEGIN_REACHED',
  'REQUEUE_REQUESTED',
  'AGENT_LOST',
  'LAUNCHED',
  'RETRY_DUE',
  'KILL_REQUESTED',
  'ATTEMPT_STAGING',
  'ATTEMPT_STARTING',
  'ATTEMPT_RUNNING',
  'ATTEMPT_FINISHED',
  'ATTEMPT_FAILED',
  'ATTEMPT_FAILED_PERMANENTLY',
  'ATTEMPT_KILLED',
  'ATTEMPT_LOST',
  'ATTEMPT_REFUSED',
  'ATTEMPT_DRAINED',
  'AGENT_UNREACHABLE',
];

test('any event sequence gives the same state as a running statechart, also when restored at each step', async () => {
  await fc.assert(
    fc.property(
      fc.integer({ min: 1, max: 3 }),
      fc.array(fc.constantFrom(...events), { maxLength: 30 }),
      (attempts, sequence) => {
        const actor = createActor(taskMachine, { input: { attempts } }).start();
        let chart = createTaskChart(attempts);
        for (const type of sequence) {
          const { value, context } = chart;
          chart = taskChart.restore({ value, context });
          if (!taskChart.canHandle(chart, type)) {
            expect(actor.getSnapshot().can({ type } as never)).toBe(false);
            continue;
          }
          chart = taskChart.advance(chart, type).next;
          actor.send({ type } as never);
          const snapshot = actor.getSnapshot();
          expect(chart.snapshot.value).toEqual(snapshot.value);
          expect(chart.snapshot.context).toEqual(snapshot.context);
          expect(chart.isFinal).toBe(snapshot.status === 'done');
          if (chart.isFinal) return;
        }
      },
    ),
    { numRuns: 300 },
  );
});

test('an event that the state does not accept is an invariant violation', () => {
  expect(() => taskChart.advance(createTaskChart(1), 'ATTEMPT_RUNNING')).toThrow(
    'task: event ATTEMPT_RUNNING is not possible in state blocked',
  );
});

test('tasks in the same state share one snapshot', () => {
  const first = taskChart.advance(createTaskChart(1), 'DEPENDENCIES_FINISHED').next;
  const second = taskChart.advance(createTaskChart(1), 'DEPENDENCIES_FINISHED').next;
  expect(second).toBe(first);
});

test.each(taskChart.phases)('%s is restored as it was stored', (value) => {
  const context = { attemptsLeft: 2, killRequested: false, held: false };
  expect(taskChart.restore({ value, context })).toMatchObject({ value, context });
});
