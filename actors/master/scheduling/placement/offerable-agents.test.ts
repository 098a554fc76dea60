import { expect, test } from 'vitest';
import type { ResourcePool } from '../ledger/ledger.ts';
import { OfferableAgents, OfferCursor } from './offerable-agents.ts';

function createAgents(...names: string[]) {
  const offerableAgents = new OfferableAgents(({ cpus }) => cpus > 0);
  const agents = names.map((agentId) => ({ agentId, free: { cpus: 1, mem: 1 } }));
  const pool = agents as unknown as ResourcePool[];
  for (const one of pool) offerableAgents.onCapacityIncreased(one);
  const fill = (index: number) => {
    agents[index]!.free = { cpus: 0, mem: 0 };
  };
  const grow = (index: number) => {
    agents[index]!.free = { cpus: 2, mem: 2 };
    offerableAgents.onCapacityIncreased(pool[index]!);
  };
  return { offerableAgents, pool, fill, grow };
}

test('a cursor that skipped an agent sees it again when it gains resources; other cursors are unaffected', () => {
  const { offerableAgents, pool, grow } = createAgents('a', 'b');
  const seen: ResourcePool[] = [];
  const picky = new OfferCursor(offerableAgents, (one) => seen.push(one) < 0);
  const glad = new OfferCursor(offerableAgents, () => true);
  expect(picky.next()).toBeUndefined();
  expect(picky.isAtEnd).toBe(true);
  expect(glad.next()).toBe(pool[0]);
  grow(0);
  expect(picky.isAtEnd).toBe(false);
  expect(picky.next()).toBeUndefined();
  expect(seen).toEqual([pool[0], pool[1], pool[0]]);
  picky.reset();
  expect(picky.next()).toBeUndefined();
  expect(seen).toHaveLength(5);
});

test('all cursors skip full agents until those have free resources again', () => {
  const { offerableAgents, pool, fill, grow } = createAgents('a', 'b', 'c');
  const [one, other] = [
    new OfferCursor(offerableAgents, () => true),
    new OfferCursor(offerableAgents, () => true),
  ];
  fill(0);
  expect(one.next()).toBe(pool[1]);
  fill(1);
  expect(other.next()).toBe(pool[2]);
  offerableAgents.forget(pool[2]!);
  expect([one.next(), other.next(), offerableAgents.isEmpty]).toEqual([undefined, undefined, true]);
  grow(1);
  expect([one.next(), other.next(), offerableAgents.isEmpty]).toEqual([pool[1], pool[1], false]);
});
