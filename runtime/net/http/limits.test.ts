import { expect, test } from 'vitest';
import { ConnectionLimiter, MemoryBudget, TurnLimiter } from './limits.ts';

class Client {
  isCutOff = false;
  destroy(): void {
    this.isCutOff = true;
  }
}
const clients = (count: number) => Array.from({ length: count }, () => new Client());
const left = (all: readonly Client[]) => all.filter(({ isCutOff }) => !isCutOff).length;
const activities = ['arriving', 'idle', 'answering'] as const;

test.each(activities)('a flood of %s connections evicts only its own kind', (flooding) => {
  const connections = new ConnectionLimiter(100);
  const join = (activity: typeof flooding) => {
    const client = new Client();
    connections.admit(client);
    connections.setActivity(client, activity);
    return client;
  };
  const others = activities.filter((each) => each !== flooding || each === 'answering').map(join);
  const flood = Array.from({ length: 10_000 }, () => join(flooding));
  others.push(join('arriving'), join('arriving'));
  expect([left(others), left(flood)]).toEqual([others.length, 100 - others.length]);
});

test('the memory budget evicts the oldest large holders', () => {
  const budget = new MemoryBudget(1_000_000);
  const all = clients(5);
  for (const [index, client] of all.entries())
    budget.hold(client, { length: index === 0 ? 1000 : 400_000 });
  expect(all.map(({ isCutOff }) => isCutOff)).toEqual([false, true, true, false, false]);
});

test('a shared response counts once, and is freed with its last holder', () => {
  const budget = new MemoryBudget(1_000_000);
  const [all, answer] = [clients(100), { length: 900_000 }];
  for (const client of all) budget.hold(client, answer);
  for (const client of all.slice(1)) budget.release(client, answer);
  budget.remove(all[0]!);
  budget.hold(all[1]!, { length: 900_000 });
  expect(left(all)).toBe(100);
});

test('a turn runs a limited number of callbacks; the rest follow in order unless removed', async () => {
  const [turns, all] = [new TurnLimiter(2), clients(6)];
  const served: number[] = [];
  for (const [index, client] of all.entries()) turns.schedule(client, () => served.push(index));
  expect(served).toEqual([0, 1]);
  turns.remove(all[3]!);
  await expect.poll(() => served).toEqual([0, 1, 2, 4, 5]);
});
