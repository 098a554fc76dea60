import { expect, onTestFinished, test, vi } from 'vitest';
import { runInSlices } from './time-slices.ts';

test('a turn of the event loop has one slice, however many loops run', async () => {
  let [nowMs, turn, isDone] = [0, 0, false];
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
  onTestFinished(() => clock.mockRestore());
  const countTurns = (): void => {
    turn += 1;
    if (!isDone) setImmediate(countTurns);
  };
  countTurns();
  const turns: number[] = [];
  function* work(name: string): Generator<void, string> {
    for (let step = 0; step < 10; step++) {
      nowMs += 1;
      turns.push(turn);
      yield;
    }
    return name;
  }
  const names = await Promise.all(['a', 'b', 'c'].map((name) => runInSlices(work(name))));
  isDone = true;
  expect(names).toEqual(['a', 'b', 'c']);
  const stepsPerTurn = [...Map.groupBy(turns, (one) => one).values()].map(({ length }) => length);
  expect(stepsPerTurn).toEqual([5, 5, 5, 5, 5, 5]);
});
