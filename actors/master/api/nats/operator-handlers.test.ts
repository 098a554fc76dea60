/** The role and policy endpoints, tested through the dispatcher with encoded requests. */

import { expect, test } from 'vitest';
import type { Clock, Delivery, Endpoint, Transport } from '#actors/ports/actor.ts';
import { silentLog } from '#actors/testing/silent-log.ts';
import { createSubscription } from '#actors/testing/subscription.ts';
import { policyRequests, roleRequests } from '#protocol/cluster/role-api.ts';
import { decode, pack } from '#protocol/core/codec.ts';
import type { Epoch } from '#protocol/core/ids.ts';
import { Operators } from '../../operators/operators.ts';
import { FakeTree } from '../../operators/testing/fake-tree.ts';
import { createAgent, SmallMaster } from '../../scheduling/allocator/testing/small-master.ts';
import { MaintenanceStore } from '../../state/maintenance.ts';
import { forLocalAlone } from '../../testing/local-caller.ts';
import { NatsDispatcher } from './dispatcher.ts';
import { createRoleHandlers } from './operator-handlers.ts';

function createApi() {
  const { roles, allocator, ledger } = new SmallMaster('fcfs');
  ledger.open(createAgent('a', { cpus: 8 }));
  const policy = { policy: 'fcfs', strict: false } as const;
  const operators = new Operators({
    roles,
    maintenance: new MaintenanceStore(),
    allocator,
    policy,
  });
  const tree = new FakeTree();
  operators.recover(tree.reader);
  const handlers = new Map<string, (delivery: Delivery) => void>();
  const effects: (() => void)[] = [];
  const answers: unknown[] = [];
  const transport = {
    maxPayloadBytes: 1024 * 1024,
    publish: (_: string, payload: Uint8Array) => answers.push(decode(payload).value),
    subscribe: () => createSubscription(() => undefined),
    serve: ({ subject }: Endpoint, handler: (delivery: Delivery) => void) => {
      handlers.set(subject, handler);
      return createSubscription(() => undefined);
    },
  } as unknown as Transport;
  new NatsDispatcher({
    ...forLocalAlone,
    epoch: 1 as Epoch,
    clock: { monotonicMs: () => 0 } as Clock,
    transport,
    log: silentLog,
    afterCommit: (effect) => effects.push(effect),
    mayServe: () => true,
    handlers: createRoleHandlers(operators),
  }).register();
  const send = (subject: string, request: object) => {
    handlers.get(subject)!({ subject, payload: pack(request), reply: '_INBOX.x' });
    tree.write(operators.takeChanges([]));
    for (const effect of effects.splice(0)) effect();
    return answers.pop();
  };
  return { send, handlers, tree };
}

test('each request has its endpoint', () => {
  const { send, handlers } = createApi();
  expect([...handlers.keys()]).toEqual([
    ...Object.keys(roleRequests)
      .filter((name) => name !== 'shares')
      .map((name) => `mz.role.${name}`),
    ...Object.keys(policyRequests).map((name) => `mz.policy.${name}`),
  ]);
  expect(send('mz.role.set', { role: 'a', maximum: 'cpus=2' })).toEqual({
    role: 'a',
    settings: { weight: 1, priority: 0, maximum: 'cpus=2' },
    notes: [],
  });
  expect(send('mz.role.list', {})).toMatchObject({
    roles: [
      { role: 'a', isSet: true, guaranteed: { cpus: 8 }, allocated: {}, tasks: 0, waiting: 0 },
    ],
    more: false,
  });
  expect(send('mz.role.remove', { role: 'a' })).toEqual({ role: 'a' });
  const strict = { policy: 'fcfs', strict: true };
  expect(send('mz.policy.set', strict)).toEqual(strict);
  expect(send('mz.policy.get', {})).toEqual({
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
])('%s %j is rejected and changes nothing', (subject, request, code, message) => {
  const { send, tree } = createApi();
  send('mz.policy.get', {});
  const before = tree.content;
  expect(send(subject, request)).toMatchObject({
    error: { code, definite: true, message: expect.stringMatching(message) },
  });
  expect(tree.content).toEqual(before);
  expect(send('mz.role.list', {})).toEqual({ roles: [], more: false });
});
