import { expect, test } from 'vitest';
import {
  assign,
  cancel,
  createMachine,
  emit,
  enqueueActions,
  forwardTo,
  fromCallback,
  fromPromise,
  log,
  raise,
  sendParent,
  sendTo,
  spawnChild,
  stopChild,
} from 'xstate';
import { defineWorkflow, fromFunction } from './definition.ts';
import { toWorkflowFunction } from './workflow-function.ts';

const step = fromFunction('step');
const promise = fromPromise(async () => 1);
const mail = () => undefined;
const USE_AN_INVOKE = 'make each effect an invoke of fromFunction';
const USE_A_STEP = 'invoke fromFunction, fromCommand or fromWorkflow';

/** Returns the function of a machine that starts in `outer.inner`, or its refusal. */
function declare(inner: object) {
  const outer = { initial: 'inner', states: { inner, other: {} } };
  const machine = createMachine({ id: 'w', initial: 'outer', states: { outer } } as never, {
    actors: { step, promise },
    actions: { mail, count: assign({ n: 1 }) },
    guards: { isSo: () => true },
    delays: { day: 86_400_000 },
  });
  return toWorkflowFunction(defineWorkflow(machine), () => undefined);
}

function start(inner: object): unknown {
  const made = declare(inner);
  if (typeof made === 'string') return expect.unreachable(made);
  return made.run({ trigger: { kind: 'start' }, serial: 0, steps: [], timers: [] }, null!);
}

test.each<[string, object, string, string]>([
  ['a named promise', { invoke: { src: 'promise' } }, 'the actor "promise"', USE_A_STEP],
  ['a callback', { invoke: { src: fromCallback(mail) } }, 'the actor', USE_A_STEP],
  ['a plain machine', { invoke: { src: createMachine({}) } }, 'the actor', USE_A_STEP],
  ['an unknown actor', { invoke: [{ src: 'step' }, { src: 'nope' }] }, '"nope"', USE_A_STEP],
  ['a systemId', { invoke: { src: 'step', systemId: 's' } }, 'systemId', 'remove them'],
  ['onSnapshot', { invoke: { src: 'step', onSnapshot: 'other' } }, 'onSnapshot', 'remove them'],
  ['an unknown delay', { after: { week: 'other' } }, '"week"', 'setup({ delays })'],
  ['an unknown guard', { always: { guard: 'no', target: 'other' } }, '"no"', 'setup({ guards })'],
  ['a function on entry', { entry: mail }, 'the action "mail"', USE_AN_INVOKE],
  ['a named action on exit', { exit: 'mail' }, 'the action "mail"', USE_AN_INVOKE],
  ['an action with params', { on: { GO: { actions: { type: 'mail' } } } }, '"mail"', USE_AN_INVOKE],
  ['an unknown action', { after: { 5: { actions: 'nope' } } }, '"nope"', USE_AN_INVOKE],
  [
    'an action of onDone',
    { invoke: { src: 'step', onDone: { actions: mail } } },
    '"mail"',
    USE_AN_INVOKE,
  ],
  ['an action of always', { always: { target: 'other', actions: mail } }, '"mail"', USE_AN_INVOKE],
  [
    'an action of initial',
    { initial: { target: 'a', actions: mail }, states: { a: {} } },
    '"mail"',
    USE_AN_INVOKE,
  ],
  ['sendTo', { entry: sendTo('a', { type: 'GO' }) }, '"sendTo"', USE_AN_INVOKE],
  ['sendParent', { entry: sendParent({ type: 'GO' }) }, '"sendTo"', USE_AN_INVOKE],
  ['forwardTo', { on: { GO: { actions: forwardTo('a') } } }, '"sendTo"', USE_AN_INVOKE],
  ['emit', { entry: emit({ type: 'GO' }) }, '"emit"', USE_AN_INVOKE],
  ['spawnChild', { entry: spawnChild('step') }, '"spawnChild"', USE_AN_INVOKE],
  ['stopChild', { entry: stopChild('a') }, '"stop"', USE_AN_INVOKE],
])('%s is refused with its state and the remedy', (_, inner, what, remedy) => {
  const refusal = declare(inner);
  for (const part of ['"w" cannot be durable: in the state "outer.inner"', what, remedy])
    expect(refusal).toContain(part);
});

test.each(['a invoke b', 'a after b'])('the state name "%s" is refused', (name) => {
  expect(declare({ type: 'parallel', states: { [name]: {} } })).toMatch(
    new RegExp(`"outer.inner.${name}".*rename it`),
  );
});

test('a machine without an id, an action of the root, and a migration to nowhere are refused', () => {
  const refuse = (config: object, migrate = {}) =>
    toWorkflowFunction(defineWorkflow(createMachine(config), { migrate }), mail);
  expect(refuse({})).toContain('give its machine an "id"');
  expect(refuse({ id: 'w', entry: mail })).toContain('in the root state, the action "mail"');
  expect(refuse({ id: 'w' }, { old: 'new' })).toContain('maps "old" to "new", which the machine');
});

test('all that is durable is accepted', () => {
  const entry = [
    'count',
    log('text'),
    raise({ type: 'GO' }, { delay: 5, id: 'go' }),
    cancel('go'),
    enqueueActions(({ enqueue }) => enqueue.assign({ m: 2 })),
  ];
  const after = { day: { guard: 'isSo', target: 'other' } };
  expect(start({ entry, after, invoke: { src: 'step' } })).toMatchObject({
    snapshot: { states: ['outer.inner'], context: { n: 1, m: 2 } },
    steps: [{ name: 'outer.inner invoke 0' }],
    timers: [{ name: 'outer.inner after day' }],
  });
});

type Enqueue = Parameters<Parameters<typeof enqueueActions>[0]>[0]['enqueue'];
const enqueuing = (add: (enqueue: Enqueue) => void) =>
  enqueueActions(({ enqueue }) => add(enqueue as Enqueue));

test.each<[string, unknown, string]>([
  ['an enqueued function', enqueuing((enqueue) => enqueue(mail)), USE_AN_INVOKE],
  ['an enqueued name', enqueuing((enqueue) => enqueue('mail' as never)), USE_AN_INVOKE],
  ['an enqueued emit', enqueuing((enqueue) => enqueue.emit({ type: 'GO' })), USE_AN_INVOKE],
  [
    'an enqueued sendTo',
    enqueueActions(({ enqueue, self }) => enqueue.sendTo(self, { type: 'GO' })),
    USE_AN_INVOKE,
  ],
  ['an enqueued spawnChild', enqueuing((enqueue) => enqueue.spawnChild(step)), USE_A_STEP],
  [
    "a spawnChild with a step's id",
    enqueuing((enqueue) => enqueue.spawnChild(promise, { id: 'own' })),
    USE_A_STEP,
  ],
  ['a stopChild of a step', enqueuing((enqueue) => enqueue.stopChild('own')), 'leave its state'],
  ['a spawn whose result is kept', assign(({ spawn }) => ({ child: spawn(promise) })), USE_A_STEP],
  [
    'a spawn whose result is dropped',
    assign(({ spawn }) => ({ n: [spawn(promise)].length })),
    USE_A_STEP,
  ],
  ['a delay that is no number', raise({ type: 'GO' }, { delay: () => Number.NaN }), 'milliseconds'],
  ['a Map in the context', assign({ all: () => new Map() }), 'context.all is an instance'],
])('%s fails its transition', (_, actions, remedy) => {
  const made = declare({ invoke: { src: 'step', id: 'own' }, on: { GO: { actions } } });
  if (typeof made === 'string') return expect.unreachable(made);
  const request = {
    trigger: { kind: 'event', event: { type: 'GO' } },
    snapshot: { states: ['outer.inner'], context: {} },
    serial: 1,
    steps: ['outer.inner invoke own'],
    timers: [],
  };
  expect(() => made.run(request, null!)).toThrow(remedy);
});

test('a spawn in the initial context fails the start', () => {
  const machine = createMachine({
    id: 'w',
    context: ({ spawn }) => ({ n: [spawn(promise)].length }),
  });
  const made = toWorkflowFunction(defineWorkflow(machine), mail);
  if (typeof made === 'string') return expect.unreachable(made);
  const request = { trigger: { kind: 'start' }, serial: 0, steps: [], timers: [] };
  expect(() => made.run(request, null!)).toThrow(USE_A_STEP);
});
