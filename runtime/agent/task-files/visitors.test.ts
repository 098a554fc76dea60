import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { AgentLoginReply } from '../../../protocol/auth/user-api.ts';
import { Visitors } from './visitors.ts';

const olga = { name: 'olga', asOperator: true };
const user: AgentLoginReply = { owner: 'olga', grants: [] };
const operator: AgentLoginReply = { owner: 'olga', grants: [{ to: 'olga', right: 'operate' }] };
const leader = vi.fn<(name: string) => Promise<AgentLoginReply>>();
const warn = vi.fn();
let visitors: Visitors;

beforeEach(() => {
  vi.useFakeTimers();
  leader.mockReset();
  warn.mockReset();
  visitors = new Visitors(leader, { warn });
});
afterEach(() => vi.useRealTimers());

test('a right that is gone is missed after a second; one that is given counts sooner', async () => {
  leader.mockResolvedValue(operator);
  expect(await visitors.lostRight(olga)).toBeUndefined();
  leader.mockResolvedValue(user);
  expect(await visitors.lostRight(olga)).toBeUndefined();
  vi.advanceTimersByTime(1000);
  expect(await visitors.lostRight(olga)).toBe('olga is no operator any more');
  expect(await visitors.lostRight({ ...olga, asOperator: false })).toBeUndefined();
  expect(leader).toHaveBeenCalledTimes(2);
  leader.mockResolvedValue(operator);
  vi.advanceTimersByTime(100);
  expect(await visitors.lostRight(olga)).toBeUndefined();
});

test('without a leader the grant holds, unless one has said otherwise', async () => {
  leader.mockRejectedValue(new Error('no leader'));
  expect(await visitors.lostRight(olga)).toBeUndefined();
  vi.advanceTimersByTime(1000);
  leader.mockResolvedValueOnce({});
  await visitors.lostRight(olga);
  await vi.advanceTimersByTimeAsync(60_000);
  expect(await visitors.lostRight(olga)).toMatch(/was removed/);
});

test('a leader that is silent is waited for once', async () => {
  leader
    .mockRejectedValueOnce(new Error('no answer'))
    .mockReturnValue(new Promise(() => undefined));
  await visitors.lostRight(olga);
  vi.advanceTimersByTime(2000);
  expect(await visitors.lostRight(olga)).toBeUndefined();
  expect(leader).toHaveBeenCalledTimes(2);
});

test('a silence of long ago is in the log, and lets nobody in who was removed since', async () => {
  leader.mockRejectedValueOnce(new Error('no answer')).mockResolvedValue({});
  await visitors.lostRight(olga);
  expect(warn).toHaveBeenCalledOnce();
  vi.advanceTimersByTime(60_000);
  expect(await visitors.lostRight(olga)).toMatch(/was removed/);
});
