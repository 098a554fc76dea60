import { expect, test } from 'vitest';
import { createActor } from 'xstate';
import { type SupervisorEvent, type SupervisorInput, supervisorMachine } from './supervisor.ts';

const error = new Error('failed');
const exit = { type: 'CHILD_EXITED', isFatal: false, isDuplicate: false, error } as const;
const events = {
  crash: exit,
  fatalExit: { ...exit, isFatal: true },
  duplicate: { ...exit, isFatal: true, isDuplicate: true },
  removal: { type: 'HOST_REMOVED', error },
  error: { type: 'FAILED', error },
  down: { type: 'STOP_REQUESTED', tasks: 'requeueTasks' },
  restart: { type: 'STOP_REQUESTED', tasks: 'keepTasks' },
} satisfies Record<string, SupervisorEvent>;

const checking = ['PREPARED', 'CONNECTED', 'CHILDREN_READY'] as const;
const paths = {
  preparing: [],
  connecting: ['PREPARED'],
  awaitingChildren: ['PREPARED', 'CONNECTED'],
  checkingForOtherCluster: checking,
  replacingChildren: ['PREPARED', 'HANDOVER_RESUMED'],
  announcing: [...checking, 'NO_OTHER_CLUSTER_FOUND'],
  ready: [...checking, 'NO_OTHER_CLUSTER_FOUND', 'ANNOUNCED'],
} as const;
const hosts = {
  first: { isHandover: false, isJoined: false },
  joined: { isHandover: false, isJoined: true },
  upgraded: { isHandover: true, isJoined: true },
} satisfies Record<string, SupervisorInput>;

const STOP = ['abortSignal', 'endTrial'];
const FAIL = ['abortSignal', 'reportFailure', 'returnToPreviousRelease', 'endTrial'];
const REFUSE = ['abortSignal', 'reportFailure', 'endTrial'];
const RECOVER = ['awaitRecovery'];

function reach(host: keyof typeof hosts, state: keyof typeof paths) {
  const effects: string[] = [];
  const actions = Object.fromEntries(
    [...FAIL, ...RECOVER].map((name) => [name, () => void effects.push(name)]),
  );
  const actor = createActor(supervisorMachine.provide({ actions }), { input: hosts[host] }).start();
  for (const type of paths[state]) actor.send({ type });
  expect(JSON.stringify(actor.getSnapshot().value)).toContain(`"${state}"`);
  return { actor, effects };
}

test.each([
  ['first', 'preparing', 'down', STOP, 'requeueTasks'],
  ['first', 'preparing', 'error', FAIL, 'requeueTasks'],
  ['first', 'connecting', 'crash', RECOVER, undefined],
  ['first', 'awaitingChildren', 'crash', [], undefined],
  ['first', 'awaitingChildren', 'fatalExit', FAIL, 'requeueTasks'],
  ['first', 'awaitingChildren', 'duplicate', FAIL, 'requeueTasks'],
  ['first', 'checkingForOtherCluster', 'error', REFUSE, 'keepTasks'],
  ['first', 'checkingForOtherCluster', 'down', STOP, 'requeueTasks'],
  ['first', 'ready', 'fatalExit', RECOVER, undefined],
  ['first', 'ready', 'duplicate', RECOVER, undefined],
  ['first', 'ready', 'restart', STOP, 'keepTasks'],
  ['first', 'ready', 'error', FAIL, 'requeueTasks'],
  ['joined', 'preparing', 'removal', FAIL, 'requeueTasks'],
  ['joined', 'announcing', 'removal', FAIL, 'requeueTasks'],
  ['joined', 'ready', 'removal', STOP, 'requeueTasks'],
  ['joined', 'ready', 'duplicate', FAIL, 'requeueTasks'],
  ['upgraded', 'preparing', 'error', FAIL, 'keepTasks'],
  ['upgraded', 'replacingChildren', 'fatalExit', RECOVER, undefined],
  ['upgraded', 'replacingChildren', 'duplicate', FAIL, 'keepTasks'],
  ['upgraded', 'replacingChildren', 'removal', STOP, 'requeueTasks'],
  ['upgraded', 'replacingChildren', 'down', STOP, 'requeueTasks'],
  ['upgraded', 'ready', 'error', FAIL, 'keepTasks'],
] as const)('%s host, %s: %s', (host, state, event, expected, tasks) => {
  const { actor, effects } = reach(host, state);
  actor.send(events[event]);
  const { value, context } = actor.getSnapshot();
  expect(effects).toEqual(expected);
  expect(value === 'stopping' ? context.tasks : undefined).toBe(tasks);
});

test.each(Object.entries(events))('a stop in progress is not changed by: %s', (_, event) => {
  const { actor, effects } = reach('joined', 'ready');
  actor.send(events.restart);
  actor.send(event);
  expect([effects, actor.getSnapshot().context.tasks]).toEqual([STOP, 'keepTasks']);
});
