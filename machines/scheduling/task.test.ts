/** The expected transition for every pair of task state and event. */

import { describe, expect, test } from 'vitest';
import { type SnapshotFrom, transition } from 'xstate';
import { taskStates } from '../../protocol/tasks/task-states.ts';
import { taskMachine } from './task.ts';

const waiting = ['blocked', 'scheduled', 'held', 'queued', 'retrying'];
const active = ['staging', 'starting', 'running', 'killing', 'requeueing', 'unreachable'];
const final = ['finished', 'failed', 'killed', 'error', 'lost'];
const events = [
  'DEPENDENCIES_FINISHED',
  'DEPENDENCY_FAILED',
  'DEPENDENCIES_CHANGED',
  'POSTPONED',
  'BEGIN_REACHED',
  'REQUEUE_REQUESTED',
  'AGENT_LOST',
  'LAUNCHED',
  'RETRY_DUE',
  'LOST_ATTEMPT_FINISHED',
  'KILL_REQUESTED',
  'HELD',
  'RELEASED',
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
] as const;

/** The target state of each accepted event, with one attempt left and no kill requested. */
const table: Record<string, Partial<Record<(typeof events)[number], string>>> = {
  blocked: {
    LOST_ATTEMPT_FINISHED: 'finished',
    DEPENDENCIES_FINISHED: 'queued',
    DEPENDENCY_FAILED: 'error',
    KILL_REQUESTED: 'killed',
    POSTPONED: 'scheduled',
    DEPENDENCIES_CHANGED: 'blocked',
    HELD: 'blocked',
    RELEASED: 'blocked',
  },
  scheduled: {
    LOST_ATTEMPT_FINISHED: 'finished',
    BEGIN_REACHED: 'queued',
    KILL_REQUESTED: 'killed',
    POSTPONED: 'scheduled',
    DEPENDENCIES_CHANGED: 'blocked',
    HELD: 'scheduled',
    RELEASED: 'scheduled',
  },
  held: {
    LOST_ATTEMPT_FINISHED: 'finished',
    RELEASED: 'queued',
    KILL_REQUESTED: 'killed',
    POSTPONED: 'scheduled',
    DEPENDENCIES_CHANGED: 'blocked',
  },
  queued: {
    LOST_ATTEMPT_FINISHED: 'finished',
    LAUNCHED: 'staging',
    KILL_REQUESTED: 'killed',
    POSTPONED: 'scheduled',
    DEPENDENCIES_CHANGED: 'blocked',
    HELD: 'held',
  },
  retrying: {
    LOST_ATTEMPT_FINISHED: 'finished',
    RETRY_DUE: 'queued',
    KILL_REQUESTED: 'killed',
    POSTPONED: 'scheduled',
    DEPENDENCIES_CHANGED: 'blocked',
    HELD: 'retrying',
    RELEASED: 'retrying',
  },
  staging: {
    ATTEMPT_STARTING: 'starting',
    ATTEMPT_RUNNING: 'running',
    ATTEMPT_FINISHED: 'finished',
    ATTEMPT_FAILED: 'retrying',
    ATTEMPT_FAILED_PERMANENTLY: 'failed',
    ATTEMPT_KILLED: 'retrying',
    ATTEMPT_LOST: 'retrying',
    ATTEMPT_REFUSED: 'retrying',
    ATTEMPT_DRAINED: 'queued',
    AGENT_LOST: 'queued',
    KILL_REQUESTED: 'killing',
    REQUEUE_REQUESTED: 'requeueing',
    AGENT_UNREACHABLE: 'unreachable',
  },
  starting: {
    ATTEMPT_RUNNING: 'running',
    ATTEMPT_FINISHED: 'finished',
    ATTEMPT_FAILED: 'retrying',
    ATTEMPT_FAILED_PERMANENTLY: 'failed',
    ATTEMPT_KILLED: 'retrying',
    ATTEMPT_LOST: 'retrying',
    ATTEMPT_REFUSED: 'retrying',
    ATTEMPT_DRAINED: 'queued',
    AGENT_LOST: 'queued',
    KILL_REQUESTED: 'killing',
    REQUEUE_REQUESTED: 'requeueing',
    AGENT_UNREACHABLE: 'unreachable',
  },
  running: {
    ATTEMPT_FINISHED: 'finished',
    ATTEMPT_FAILED: 'retrying',
    ATTEMPT_FAILED_PERMANENTLY: 'failed',
    ATTEMPT_KILLED: 'retrying',
    ATTEMPT_LOST: 'retrying',
    ATTEMPT_REFUSED: 'retrying',
    ATTEMPT_DRAINED: 'queued',
    AGENT_LOST: 'queued',
    KILL_REQUESTED: 'killing',
    REQUEUE_REQUESTED: 'requeueing',
    AGENT_UNREACHABLE: 'unreachable',
  },
  killing: {
    ATTEMPT_FINISHED: 'finished',
    ATTEMPT_FAILED: 'retrying',
    ATTEMPT_FAILED_PERMANENTLY: 'failed',
    ATTEMPT_KILLED: 'retrying',
    ATTEMPT_LOST: 'retrying',
    ATTEMPT_REFUSED: 'retrying',
    ATTEMPT_DRAINED: 'queued',
    AGENT_LOST: 'queued',
    AGENT_UNREACHABLE: 'unreachable',
  },
  requeueing: {
    HELD: 'requeueing',
    RELEASED: 'requeueing',
    ATTEMPT_FINISHED: 'queued',
    ATTEMPT_FAILED: 'queued',
    ATTEMPT_FAILED_PERMANENTLY: 'queued',
    ATTEMPT_KILLED: 'queued',
    ATTEMPT_LOST: 'queued',
    ATTEMPT_DRAINED: 'queued',
    ATTEMPT_REFUSED: 'retrying',
    AGENT_LOST: 'queued',
    KILL_REQUESTED: 'killing',
  },
  unreachable: {
    ATTEMPT_STAGING: 'staging',
    ATTEMPT_STARTING: 'starting',
    ATTEMPT_RUNNING: 'running',
    ATTEMPT_FINISHED: 'finished',
    ATTEMPT_FAILED: 'retrying',
    ATTEMPT_FAILED_PERMANENTLY: 'failed',
    ATTEMPT_KILLED: 'retrying',
    ATTEMPT_LOST: 'retrying',
    ATTEMPT_REFUSED: 'retrying',
    ATTEMPT_DRAINED: 'queued',
    AGENT_LOST: 'queued',
    KILL_REQUESTED: 'unreachable',
    REQUEUE_REQUESTED: 'requeueing',
  },
  finished: {},
  failed: {},
  killed: {},
  error: {},
  lost: {},
};
/** The transitions that differ if no attempt is left or a kill was requested. */
const withoutRetry: Record<string, string> = {
  ATTEMPT_FAILED: 'failed',
  ATTEMPT_KILLED: 'killed',
  ATTEMPT_LOST: 'lost',
};

function at(state: string, context = { attemptsLeft: 1, killRequested: false, held: false }) {
  const value = waiting.includes(state)
    ? { waiting: state }
    : active.includes(state)
      ? { active: state }
      : state;
  return taskMachine.resolveState({ value: value as never, context });
}
function innermost(snapshot: SnapshotFrom<typeof taskMachine>): string {
  const { value } = snapshot as { value: unknown };
  return typeof value === 'string' ? value : String(Object.values(value as object)[0]);
}
function after(state: string, event: (typeof events)[number], context?: Parameters<typeof at>[1]) {
  const snapshot = at(state, context);
  if (!snapshot.can({ type: event })) return undefined;
  return transition(taskMachine, snapshot, { type: event });
}

test('every state of the chart is in the table', () => {
  expect(Object.keys(table)).toEqual([...waiting, ...active, ...final]);
});

test.each(Object.keys(table).flatMap((state) => events.map((event) => [state, event] as const)))(
  '%s and %s',
  (state, event) => {
    const result = after(state, event);
    expect(result && innermost(result[0])).toBe(table[state]?.[event]);
  },
);

describe.each([
  ['no attempt is left', { attemptsLeft: 0, killRequested: false, held: false }],
  ['a kill was requested', { attemptsLeft: 3, killRequested: true, held: false }],
])('when %s', (_, context) => {
  test.each(
    active
      .filter((state) => state !== 'requeueing')
      .flatMap((state) =>
        Object.entries(withoutRetry).map(([event, target]) => [state, event, target] as const),
      ),
  )('%s and %s lead to %s', (state, event, target) => {
    expect(innermost(after(state, event as never, context)![0])).toBe(target);
  });
});

test.each([['ATTEMPT_STAGING'], ['ATTEMPT_STARTING'], ['ATTEMPT_RUNNING']] as const)(
  'an unreachable task with a pending kill is killed when %s',
  (event) => {
    const context = { attemptsLeft: 0, killRequested: true, held: false };
    expect(innermost(after('unreachable', event, context)![0])).toBe('killing');
  },
);

test.each([
  ['blocked', 'DEPENDENCIES_FINISHED', ['enqueue']],
  ['queued', 'LAUNCHED', ['dequeue']],
  ['queued', 'KILL_REQUESTED', ['dequeue', 'completeTask']],
  ['retrying', 'RETRY_DUE', ['cancelRetry', 'enqueue']],
  ['running', 'KILL_REQUESTED', ['killAttempt']],
  ['running', 'ATTEMPT_FAILED', ['freeResources', 'scheduleRetry']],
  ['running', 'ATTEMPT_FINISHED', ['freeResources', 'completeTask']],
  ['running', 'AGENT_UNREACHABLE', []],
  ['unreachable', 'ATTEMPT_RUNNING', []],
  ['unreachable', 'ATTEMPT_LOST', ['freeResources', 'scheduleRetry']],
] as const)('%s and %s do %j', (state, event, actions) => {
  expect(after(state, event)![1].map(({ type }) => type)).toEqual(actions);
});

test.each([
  ['blocked', 'DEPENDENCIES_FINISHED'],
  ['retrying', 'RETRY_DUE'],
] as const)('a task held in %s waits for its release after %s', (state, event) => {
  const held = { attemptsLeft: 1, killRequested: false, held: true };
  const [next] = after(state, event, held)!;
  expect(innermost(next)).toBe('held');
  const [released, actions] = transition(taskMachine, next, { type: 'RELEASED' });
  expect([innermost(released), released.context.held]).toEqual(['queued', false]);
  expect(actions.map(({ type }) => type)).toEqual(['enqueue']);
});

test('a launch uses an attempt, and a kill request is remembered', () => {
  expect(after('queued', 'LAUNCHED')![0].context.attemptsLeft).toBe(0);
  expect(after('running', 'KILL_REQUESTED')![0].context.killRequested).toBe(true);
  expect(after('unreachable', 'KILL_REQUESTED')![0].context.killRequested).toBe(true);
});

test.each(active)('an attempt that was rejected in %s is refunded, even the last one', (state) => {
  const context = { attemptsLeft: 0, killRequested: false, held: false };
  const [next, actions] = after(state, 'ATTEMPT_REFUSED', context)!;
  expect(innermost(next)).toBe('retrying');
  expect(next.context.attemptsLeft).toBe(1);
  expect(actions.map(({ type }) => type)).toEqual(['freeResources', 'scheduleRetry']);
});

test.each(active)(
  'an attempt that was drained in %s is refunded, and the task is queued immediately',
  (state) => {
    const context = { attemptsLeft: 0, killRequested: false, held: false };
    const [next, actions] = after(state, 'ATTEMPT_DRAINED', context)!;
    expect(innermost(next)).toBe('queued');
    expect(next.context.attemptsLeft).toBe(1);
    expect(actions.map(({ type }) => type)).toEqual(['freeResources', 'enqueue']);
  },
);

test.each(
  active.flatMap((state) => [
    [state, 'ATTEMPT_REFUSED'] as const,
    [state, 'ATTEMPT_DRAINED'] as const,
  ]),
)('a task with a pending kill ends as killed in %s on %s', (state, event) => {
  const context = { attemptsLeft: 0, killRequested: true, held: false };
  expect(innermost(after(state, event, context)![0])).toBe('killed');
});

test('each state has the tag of one task state, and all of those occur', () => {
  const tags = Object.keys(table).map((state) => [...at(state).tags]);
  for (const tag of tags) expect(tag).toHaveLength(1);
  expect(new Set(tags.flat())).toEqual(new Set(taskStates));
});
