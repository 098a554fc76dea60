import { expect, test } from 'vitest';
import type { AgentBooks } from '../ledger/ledger.ts';
import { Openings, Walk } from './openings.ts';

function agentsOf(...names: string[]) {
  const openings = new Openings(({ cpus }) => cpus > 0);
  const agents = names.map((agentId) => ({ agentId, free: { cpus: 1, mem: 1 } }));
  const books = agents as unknown as AgentBooks[];
  for (const one of books) openings.grew(one);
  const fill = (index: number) => {
    agents[index]!.free = { cpus: 0, mem: 0 };
  };
  const grow = (index: number) => {
    agents[index]!.free = { cpus: 2, mem: 2 };
    openings.grew(books[index]!);
  };
  return { openings, books, fill, grow };
}

test('whoever does not want an agent meets it again when it has grown, and others as it was', () => {
  const { openings, books, grow } = agentsOf('a', 'b');
  const seen: AgentBooks[] = [];
  const picky = new Walk(openings, (one) => seen.push(one) < 0);
  const glad = new Walk(openings, () => true);
  expect(picky.next()).toBeUndefined();
  expect(picky.isOver).toBe(true);
  expect(glad.next()).toBe(books[0]);
  grow(0);
  expect(picky.isOver).toBe(false);
  expect(picky.next()).toBeUndefined();
  expect(seen).toEqual([books[0], books[1], books[0]]);
  picky.anew();
  expect(picky.next()).toBeUndefined();
  expect(seen).toHaveLength(5);
});

test('full agents are skipped by all, until they have something again', () => {
  const { openings, books, fill, grow } = agentsOf('a', 'b', 'c');
  const [one, other] = [new Walk(openings, () => true), new Walk(openings, () => true)];
  fill(0);
  expect(one.next()).toBe(books[1]);
  fill(1);
  expect(other.next()).toBe(books[2]);
  openings.forget(books[2]!);
  expect([one.next(), other.next(), openings.isEmpty]).toEqual([undefined, undefined, true]);
  grow(1);
  expect([one.next(), other.next(), openings.isEmpty]).toEqual([books[1], books[1], false]);
});
