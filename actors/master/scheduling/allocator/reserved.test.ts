/** Which roles can use the reserved resources of an agent. */
import { expect, it } from 'vitest';
import type { AgentId } from '#protocol/core/ids.ts';
import { NOTHING } from '#protocol/resources/resources.ts';
import { createAgent, createRequest, SmallMaster } from './testing/small-master.ts';

const a1 = 'a1' as AgentId;
const two = { ...NOTHING, cpus: 2, mem: 1024 };

function masterWithReserved(role: string): SmallMaster {
  const master = new SmallMaster('fcfs');
  master.addAgent(createAgent('a1'));
  master.ledger.reserve(a1, { role }, two);
  return master;
}
const placedOn = (master: SmallMaster) =>
  master
    .allocate(true)
    .map(({ frameworkId, request, allocation }) => [
      request?.requestId ?? frameworkId,
      allocation.pool.reservation?.role,
      allocation.resources.cpus,
    ]);

it('is offered to its role and subroles, separately from unreserved resources', () => {
  const master = masterWithReserved('db');
  master.addOfferConsumer('other', 'web');
  master.addOfferConsumer('below', 'db/test');
  expect(placedOn(master)).toEqual([
    ['other', undefined, 2],
    ['below', 'db', 2],
  ]);
});

it('runs requests of its role first, and no others', () => {
  const master = masterWithReserved('db');
  const ofRole = (id: string, role: string) => createRequest(id, { cpus: 2 }, { role });
  master.enqueue(
    ofRole('web1', 'web'),
    ofRole('web2', 'web'),
    ofRole('db1', 'db'),
    ofRole('db2', 'db'),
  );
  expect(placedOn(master)).toEqual([
    ['web1', undefined, 2],
    ['db1', 'db', 2],
  ]);
  master.end('db1');
  expect(placedOn(master)).toEqual([['db2', 'db', 2]]);
  master.end('db2');
  expect(placedOn(master)).toEqual([]);
  master.ledger.unreserve(a1, { role: 'db' }, two);
  expect(placedOn(master)).toEqual([['web2', undefined, 2]]);
  expect(master.ledger.takeUnbalanced()).toEqual([]);
  expect(master.roles.clusterTotal.cpus).toBe(4000);
  master.allocator.invariants();
});

it('stays reserved while the agent is away, or too small for it', () => {
  const master = masterWithReserved('db');
  master.ledger.close(a1);
  master.ledger.open(createAgent('a1', { cpus: 1 }));
  master.addOfferConsumer('db', 'db');
  expect(placedOn(master)).toEqual([['db', undefined, 1]]);
  master.ledger.close(a1);
  master.ledger.open(createAgent('a1'));
  // The earlier allocation now exceeds the unreserved resources, and overlaps the reserved ones.
  expect(placedOn(master)).toEqual([]);
  for (const allocation of master.ledger.get(a1)!.allocations) master.ledger.release(allocation);
  expect(placedOn(master)).toEqual([
    ['db', 'db', 2],
    ['db', undefined, 2],
  ]);
});
