import { expect, test } from 'vitest';
import { Connections, MemoryBudget, Turns } from './bounds.ts';

class Client {
  isCutOff = false;
  destroy(): void {
    this.isCutOff = true;
  }
}
const clients = (count: number) => Array.from({ length: count }, () => new Client());
const left = (all: readonly Client[]) => all.filter(({ isCutOff }) => !isCutOff).length;
const activities = ['arriving', 'idle', 'answering'] as const;

test.each(activities)('a flood of connections that are %s displaces itself', (flooding) => {
  const connections = new Connections(100);
  const join = (activity: typeof flooding) => {
    const client = new Client();
    connections.admit(client);
    connections.note(client, activity);
    return client;
  };
  const others = activities.filter((each) => each !== flooding || each === 'answering').map(join);
  const flood = Array.from({ length: 10_000 }, () => join(flooding));
  others.push(join('arriving'), join('arriving'));
  expect([left(others), left(flood)]).toEqual([others.length, 100 - others.length]);
});

test('memory runs out for those who have held much for long', () => {
  const budget = new MemoryBudget(1_000_000);
  const all = clients(5);
  for (const [index, client] of all.entries())
    budget.hold(client, { length: index === 0 ? 1000 : 400_000 });
  expect(all.map(({ isCutOff }) => isCutOff)).toEqual([false, true, true, false, false]);
});

test('a shared answer counts once, and not at all when the last one has it or is gone', () => {
  const budget = new MemoryBudget(1_000_000);
  const [all, answer] = [clients(100), { length: 900_000 }];
  for (const client of all) budget.hold(client, answer);
  for (const client of all.slice(1)) budget.release(client, answer);
  budget.forget(all[0]!);
  budget.hold(all[1]!, { length: 900_000 });
  expect(left(all)).toBe(100);
});

test('a turn takes so many, and the others follow in their order unless they have gone', async () => {
  const [turns, all] = [new Turns(2), clients(6)];
  const served: number[] = [];
  for (const [index, client] of all.entries()) turns.take(client, () => served.push(index));
  expect(served).toEqual([0, 1]);
  turns.forget(all[3]!);
  await expect.poll(() => served).toEqual([0, 1, 2, 4, 5]);
});
