import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { AgentLoginReply } from '#protocol/auth/user-api.ts';
import { RevocationChecker } from './revocation-checker.ts';

const olga = { name: 'olga', asOperator: true };
const user: AgentLoginReply = { owner: 'olga', grants: [] };
const operator: AgentLoginReply = { owner: 'olga', grants: [{ to: 'olga', right: 'operate' }] };
const leader = vi.fn<(name: string) => Promise<AgentLoginReply>>();
const warn = vi.fn();
let revocations: RevocationChecker;

beforeEach(() => {
  vi.useFakeTimers();
  leader.mockReset();
  warn.mockReset();
  revocations = new RevocationChecker(leader, { warn });
});
afterEach(() => vi.useRealTimers());

test('a revoked permission takes effect after a second, a granted one sooner', async () => {
  leader.mockResolvedValue(operator);
  expect(await revocations.findRevocationReason(olga)).toBeUndefined();
  leader.mockResolvedValue(user);
  expect(await revocations.findRevocationReason(olga)).toBeUndefined();
  vi.advanceTimersByTime(1000);
  expect(await revocations.findRevocationReason(olga)).toBe('olga is no longer an operator');
  expect(await revocations.findRevocationReason({ ...olga, asOperator: false })).toBeUndefined();
  expect(leader).toHaveBeenCalledTimes(2);
  leader.mockResolvedValue(operator);
  vi.advanceTimersByTime(100);
  expect(await revocations.findRevocationReason(olga)).toBeUndefined();
});

test('without a leader the grant applies, unless a cached reply denies access', async () => {
  leader.mockRejectedValue(new Error('no leader'));
  expect(await revocations.findRevocationReason(olga)).toBeUndefined();
  vi.advanceTimersByTime(1000);
  leader.mockResolvedValueOnce({});
  await revocations.findRevocationReason(olga);
  await vi.advanceTimersByTimeAsync(60_000);
  expect(await revocations.findRevocationReason(olga)).toMatch(/was removed/);
});

test('an unresponsive leader is waited for only once', async () => {
  leader
    .mockRejectedValueOnce(new Error('no answer'))
    .mockReturnValue(new Promise(() => undefined));
  await revocations.findRevocationReason(olga);
  vi.advanceTimersByTime(2000);
  expect(await revocations.findRevocationReason(olga)).toBeUndefined();
  expect(leader).toHaveBeenCalledTimes(2);
});

test('an old failed query is logged, and does not admit a user who was removed since', async () => {
  leader.mockRejectedValueOnce(new Error('no answer')).mockResolvedValue({});
  await revocations.findRevocationReason(olga);
  expect(warn).toHaveBeenCalledOnce();
  vi.advanceTimersByTime(60_000);
  expect(await revocations.findRevocationReason(olga)).toMatch(/was removed/);
});
