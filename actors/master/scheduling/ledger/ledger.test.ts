import { describe, expect, test } from 'vitest';
import type { AgentId, FrameworkId } from '#protocol/core/ids.ts';
import { NOTHING, type Resources } from '#protocol/resources/resources.ts';
import { Roles } from '../roles/roles.ts';
import { Ledger } from './ledger.ts';

const some = (cpus: number, firstPort?: number): Resources => ({
  ...NOTHING,
  cpus,
  mem: cpus * 100,
  ports: firstPort === undefined ? [] : [[firstPort, firstPort]],
});
const consumer = (framework: string, role: string, user = 'local') => ({
  frameworkId: framework as FrameworkId,
  role,
  user,
});
const agentId = 'a' as AgentId;
const createAgent = (cpus: number) => ({
  agentId,
  hostname: 'a.host',
  attributes: {},
  total: { ...some(cpus), ports: [[1, 100]] as const },
});

describe('the ledger', () => {
  test("a split takes one of the offer's attempts, or adds one", () => {
    const ledger = new Ledger(new Roles());
    ledger.open(createAgent(8));
    const offer = ledger.allocate(agentId, consumer('f', 'r', ''), some(4), 0);
    const launch = ledger.split(offer, some(1))!;
    expect(ledger.get(agentId)).toMatchObject({ attempts: 1, allocated: { cpus: 4 } });
    ledger.release(offer);
    expect(ledger.get(agentId)).toMatchObject({ attempts: 1, allocated: { cpus: 1 } });
    ledger.release(launch);
    expect(ledger.get(agentId)).toMatchObject({
      attempts: 0,
      allocated: NOTHING,
      free: { cpus: 8 },
    });
    expect(ledger.takeUnbalanced()).toEqual([]);
  });

  test('a merged allocation counts for the user of its target', () => {
    const roles = new Roles();
    const ledger = new Ledger(roles);
    const [one, other] = ['u', 'v'].map((user) =>
      ledger.allocate(agentId, consumer('f', 'r', user), some(1), 1),
    );
    ledger.merge(one!, other!);
    expect([...roles.find('r')!.tasksByUser]).toEqual([['u', 2]]);
    ledger.release(one!);
    expect([...roles.all()]).toEqual([]);
    expect(ledger.takeUnbalanced()).toEqual([]);
  });

  test('a double release violates an invariant', () => {
    const ledger = new Ledger(new Roles());
    const allocation = ledger.allocate(agentId, consumer('f', 'r'), some(1), 1);
    ledger.release(allocation);
    expect(() => ledger.release(allocation)).toThrow(/released twice/);
  });

  test('an accounting mismatch is reported for that agent only', () => {
    const ledger = new Ledger(new Roles());
    ledger.open(createAgent(8));
    ledger.open({ ...createAgent(8), agentId: 'b' as AgentId });
    const [one] = [1, 2].map(() => ledger.allocate(agentId, consumer('f', 'r'), some(1), 1));
    expect(ledger.takeUnbalanced()).toEqual([]);
    ledger.release(one!);
    Object.assign(one!.pool, { allocated: some(0) });
    expect(ledger.takeUnbalanced()).toEqual([agentId]);
  });

  test('allocated reserved resources are not allocated again when the agent returns with fewer', () => {
    const ledger = new Ledger(new Roles());
    ledger.open(createAgent(8));
    ledger.reserve(agentId, { role: 'r' }, some(6));
    const allocation = ledger.allocate(agentId, consumer('f', 'r'), some(4), 1, { role: 'r' });
    ledger.open(createAgent(5));
    expect(ledger.get(agentId)?.free.cpus).toBe(1);
    ledger.release(allocation);
    expect(ledger.get(agentId)?.free.cpus).toBe(5);
  });

  test('a port that is allocated twice is reported too', () => {
    const ledger = new Ledger(new Roles());
    ledger.open(createAgent(8));
    for (const user of ['u', 'v'])
      ledger.allocate(agentId, consumer('f', 'r', user), some(1, 7), 1);
    expect(ledger.takeUnbalanced()).toEqual([agentId]);
  });
});
