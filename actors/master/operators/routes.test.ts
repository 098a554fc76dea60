/** Operators at the door of the leading master: bytes in, bytes out, and nothing is told before it is decided. */
import { expect, test } from 'vitest';
import { policyRequests, roleRequests } from '../../../protocol/cluster/role-api.ts';
import { decode, pack } from '../../../protocol/core/codec.ts';
import type { Epoch } from '../../../protocol/core/ids.ts';
import { subjectsOf } from '../../../protocol/nats/subjects.ts';
import type { Delivery, Endpoint, Transport } from '../../ports/actor.ts';
import { silentLog } from '../../testing/silent-log.ts';
import { subscriptionOf } from '../../testing/subscription.ts';
import { NatsDoor } from '../api/nats.ts';
import { agentOf, SmallMaster } from '../scheduling/allocator/testing/small-master.ts';
import { forLocalAlone } from '../testing/local-alone.ts';
import { Operators } from './operators.ts';
import { routesOfOperators } from './routes.ts';
import { SmallTree } from './testing/small-tree.ts';

function opened() {
  const { roles, allocator, ledger } = new SmallMaster('fcfs');
  ledger.open(agentOf('a', { cpus: 8 }));
  const policy = { policy: 'fcfs', strict: false } as const;
  const operators = new Operators({ roles, allocator, log: silentLog, policy });
  const tree = new SmallTree();
  operators.recover(tree.reader);
  const handlers = new Map<string, (delivery: Delivery) => void>();
  const effects: (() => void)[] = [];
  const answers: unknown[] = [];
  const transport = {
    maxPayloadBytes: 1024 * 1024,
    publish: (_: string, payload: Uint8Array) => answers.push(decode(payload).value),
    subscribe: () => subscriptionOf(() => undefined),
    serve: ({ subject }: Endpoint, handler: (delivery: Delivery) => void) => {
      handlers.set(subject, handler);
      return subscriptionOf(() => undefined);
    },
  } as unknown as Transport;
  new NatsDoor({
    ...forLocalAlone,
    epoch: 1 as Epoch,
    transport,
    log: silentLog,
    afterwards: (effect) => effects.push(effect),
    mayServe: () => true,
    routes: routesOfOperators(operators, subjectsOf('mz')),
  }).offer();
  const ask = (subject: string, request: object) => {
    handlers.get(subject)!({ subject, payload: pack(request), reply: '_INBOX.x' });
    tree.write(operators.takeChanges([]));
    for (const effect of effects.splice(0)) effect();
    return answers.pop();
  };
  return { ask, handlers, tree };
}

test('each request has its endpoint', () => {
  const { ask, handlers } = opened();
  expect([...handlers.keys()]).toEqual([
    ...Object.keys(roleRequests).map((name) => `mz.role.${name}`),
    ...Object.keys(policyRequests).map((name) => `mz.policy.${name}`),
  ]);
  expect(ask('mz.role.set', { role: 'a', maximum: 'cpus=2' })).toEqual({
    role: 'a',
    settings: { weight: 1, priority: 0, maximum: 'cpus=2' },
    notes: [],
  });
  expect(ask('mz.role.list', {})).toMatchObject({
    roles: [{ role: 'a', isSet: true, guaranteed: { cpus: 8 }, held: {}, tasks: 0, waiting: 0 }],
    more: false,
  });
  expect(ask('mz.role.remove', { role: 'a' })).toEqual({ role: 'a' });
  const strict = { policy: 'fcfs', strict: true };
  expect(ask('mz.policy.set', strict)).toEqual(strict);
  expect(ask('mz.policy.get', {})).toEqual({
    ...strict,
    policies: ['fcfs', 'lrf', 'capacity', 'drf'],
  });
});

test.each([
  ['mz.role.set', { role: 'a', weight: Number.NaN }, 'BAD_REQUEST', /"weight".*given: NaN/],
  ['mz.role.set', { role: 'a', limit: 1 }, 'UNKNOWN_FIELD', /"limit"/],
  ['mz.role.set', { role: 'a', guarantee: '9 cpus' }, 'BAD_REQUEST', /"guarantee"/],
  ['mz.role.set', { role: 'a', guarantee: 'cpus=9' }, 'BAD_REQUEST', /"guarantee".*cpus=8/],
  ['mz.role.remove', { role: 'a' }, 'NO_ROLE', /"a"/],
  ['mz.policy.set', { policy: 'fair' }, 'BAD_REQUEST', /"policy".*fcfs, lrf, capacity, drf/],
])('%s %j is refused and changes nothing', (subject, request, code, message) => {
  const { ask, tree } = opened();
  ask('mz.policy.get', {});
  const before = tree.content;
  expect(ask(subject, request)).toEqual({
    error: { code, definite: true, message: expect.stringMatching(message) },
  });
  expect(tree.content).toEqual(before);
  expect(ask('mz.role.list', {})).toEqual({ roles: [], more: false });
});
