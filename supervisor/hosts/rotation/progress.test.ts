import { expect, test } from 'vitest';
import {
  findPendingStep,
  getRotationStep,
  type HostRegistry,
  markLeaving,
  registrySchema,
} from '../model/registry.ts';
import { buildAgentHostsSection } from '../nats-sections.ts';
import {
  hasRotatedSince,
  recordProgress,
  removeHostAndRotate,
  sendRotationEvent,
} from './progress.ts';

const ALL = ['a', 'b', 'worker'];
const common = {
  address: 'host',
  portOffset: 0,
  publicKey: 'A'.repeat(43),
  coords: [1],
  masters: 1,
};
const idle = registrySchema.parse({
  hosts: ALL.map((id) => ({ ...common, id, name: id, isTrusted: id !== 'worker' })),
  invitations: [{ id: 'open', coord: true, master: true, expiresAtMs: 1, isUsed: false }],
});
const getStep = ({ rotation }: HostRegistry) => getRotationStep(rotation!);
const apply = (registry: HostRegistry, ids = ALL, away: string[] = []) =>
  recordProgress(registry, getStep(registry), ids, away);
const request = (registry: HostRegistry, options = {}) =>
  sendRotationEvent(registry, {
    type: 'REQUESTED',
    id: '1',
    isHeld: false,
    ...options,
  });

test('a phase waits for every trusted host, and ignores reports of another phase', () => {
  const waiting = apply(request(idle), ['a', 'worker'], ['b']);
  expect(getStep(waiting)).toBe('installing 1');
  expect(getStep(recordProgress(apply(waiting, ['b']), 'installing 1', ALL))).toBe('switching 1');
});

test('an agent-only host that is away has no login until it has caught up', () => {
  let registry = apply(request(idle), ['a', 'b']);
  expect(getStep(registry)).toBe('installing 1');
  for (let phase = 0; phase < 3; phase++) registry = apply(registry, ['a', 'b'], ['worker']);
  const describe = (each: HostRegistry) => [
    findPendingStep(each, idle.hosts[2]!),
    buildAgentHostsSection(each).outer?.logins?.length,
  ];
  expect(describe(registry)).toEqual(['complete 1', 0]);
  expect(describe(apply(registry, ['worker']))).toEqual([undefined, 1]);
});

test('only a trusted host that leaves starts a rotation, which revokes the join tokens', () => {
  expect(removeHostAndRotate(idle, 'worker', '1').rotation).toBeUndefined();
  expect(
    removeHostAndRotate(markLeaving(idle, 'a', { now: false, keepsSecrets: true }), 'a', '1')
      .rotation,
  ).toBeUndefined();
  const left = removeHostAndRotate(idle, 'a', '1');
  expect([getStep(left), left.invitations]).toEqual(['installing 1', []]);
  expect(removeHostAndRotate(left, 'a', '2')).toEqual(left);
  expect(request(left, { id: '2', isHeld: true })).toEqual(left);
});

test.each([0, 1, 2])(
  'a host that leaves after %i phases causes a complete new rotation',
  (count) => {
    let registry = request(idle);
    for (let phase = 0; phase < count; phase++) registry = apply(registry);
    registry = removeHostAndRotate(apply(registry, ['b']), 'a', '2');
    for (let phase = count; phase % 3 !== 0; phase++) registry = apply(registry);
    expect(registry.rotation).toMatchObject({
      phase: 'installing',
      applied: [],
      context: { id: '2' },
    });
  },
);

test.each([0, 1, 2])(
  'a join token that is issued after %i phases ends with the rotation',
  (count) => {
    let registry = request(idle);
    for (let phase = 0; phase < count; phase++) registry = apply(registry);
    const used = { ...idle.invitations[0]!, id: 'used', isUsed: true };
    registry = { ...registry, invitations: [...idle.invitations, used] };
    for (let phase = count; phase < 3; phase++) registry = apply(registry);
    expect([getStep(registry), registry.invitations]).toEqual(['complete 1', [used]]);
  },
);

test('a host that catches up with a complete rotation revokes no later join token', () => {
  let registry = request(idle);
  for (let phase = 0; phase < 3; phase++) registry = apply(registry, ['a', 'b'], ['worker']);
  const { invitations } = idle;
  expect(apply({ ...registry, invitations }, ['worker']).invitations).toEqual(invitations);
});

test('a request for a join token can tell that a rotation has ended while it was handled', () => {
  const retiring = apply(apply(request(idle)));
  const complete = apply(retiring);
  const starts = [idle, retiring, complete];
  expect(starts.map((start) => hasRotatedSince(start, complete))).toEqual([true, true, false]);
  expect(hasRotatedSince(idle, retiring)).toBe(false);
});

test('a prepared rotation waits for the next request', () => {
  const prepared = apply(request(idle, { isHeld: true }));
  expect(getStep(prepared)).toBe('installing 1');
  expect(getStep(apply(request(prepared, { id: '2' }), []))).toBe('switching 1');
});
