import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { AgentLoginReply } from '../../protocol/user-api.ts';
import { Visitors } from './visitors.ts';

const olga = { name: 'olga', asOperator: true };
const user: AgentLoginReply = { owner: 'olga', grants: [] };
const operator: AgentLoginReply = { owner: 'olga', grants: [{ to: 'olga', right: 'operate' }] };
const leader = vi.fn<(name: string) => Promise<AgentLoginReply>>();
let visitors: Visitors;

beforeEach(() => {
  vi.useFakeTimers();
  leader.mockReset();
  visitors = new Visitors(leader);
});
afterEach(() => vi.useRealTimers());

test('a right that is gone is missed after a second; one that is given counts at once', async () => {
  leader.mockResolvedValue(operator);
  expect(await visitors.lostRight(olga)).toBeUndefined();
  leader.mockResolvedValue(user);
  expect(await visitors.lostRight(olga)).toBeUndefined();
  vi.advanceTimersByTime(1000);
  expect(await visitors.lostRight(olga)).toBe('olga is no operator any more');
  expect(await visitors.lostRight({ ...olga, asOperator: false })).toBeUndefined();
  leader.mockResolvedValue(operator);
  expect(await visitors.lostRight(olga)).toBeUndefined();
});

test('without a leader the grant holds, unless one has said otherwise', async () => {
  leader.mockRejectedValue(new Error('no leader'));
  expect(await visitors.lostRight(olga)).toBeUndefined();
  vi.advanceTimersByTime(1000);
  leader.mockResolvedValueOnce({});
  expect(await visitors.lostRight(olga)).toMatch(/was removed/);
  vi.advanceTimersByTime(60_000);
  expect(await visitors.lostRight(olga)).toMatch(/was removed/);
});
