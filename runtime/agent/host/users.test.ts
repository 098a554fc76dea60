import { expect, onTestFinished, test, vi } from 'vitest';
import { type UserLookupResult, UserResolver } from './users.ts';

test('without the name service, an account is known for a running task, but not for a launch', async () => {
  vi.useFakeTimers({ toFake: ['performance'] });
  onTestFinished(() => void vi.useRealTimers());
  const ada = { uid: 1000, gid: 1000, groups: [1000] };
  let answer: UserLookupResult = ada;
  const users = new UserResolver(async () => answer);
  const ask = (method: 'find' | 'findKnown') => new Promise((done) => users[method]('ada', done));
  expect(await ask('findKnown')).toBe(ada);
  answer = { failure: 'away', obstacle: { kind: 'account', message: 'away' } };
  vi.advanceTimersByTime(3_600_000);
  expect(await ask('find')).toBe(answer);
  expect(await ask('findKnown')).toBe(ada);
});
