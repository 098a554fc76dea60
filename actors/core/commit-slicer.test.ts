import { expect, test } from 'vitest';
import type { Clock } from '../ports/actor.ts';
import { CommitSlicer, SLICE_WORK_MAX } from './commit-slicer.ts';

function createSlicer() {
  const world = { nowMs: 0, effects: 0, steps: [] as string[] };
  const clock = { monotonicMs: () => world.nowMs } as Clock;
  function* job(name: string, count: number, step: () => number | undefined = () => undefined) {
    for (let index = 0; index < count; index++) {
      world.steps.push(name);
      yield step();
    }
  }
  return { world, job, slicer: new CommitSlicer(clock, () => world.effects) };
}

const LARGE = SLICE_WORK_MAX / 2;

test('a slice ends by its steps, their weight, their effects, or its time', () => {
  const count = (step: (world: ReturnType<typeof createSlicer>['world']) => number | undefined) => {
    const { world, job, slicer } = createSlicer();
    slicer.run(
      'a',
      job('a', 1e6, () => step(world)),
    );
    return world.steps.length;
  };
  expect(count(() => undefined)).toBe(SLICE_WORK_MAX);
  expect(count(() => LARGE)).toBe(2);
  expect(count((world) => void Object.assign(world, { effects: world.effects + LARGE }))).toBe(2);
  expect(count((world) => void Object.assign(world, { nowMs: world.nowMs + 10 }))).toBe(4);
});

test('jobs with one key run in order, others alternate, and a new small job runs at once', () => {
  const { world, job, slicer } = createSlicer();
  slicer.run(
    'a',
    job('a', 5, () => LARGE),
  );
  slicer.after('a', () => world.steps.push('!'));
  slicer.runIfIdle('a', job('never', 1));
  slicer.run(
    'b',
    job('b', 3, () => LARGE),
  );
  slicer.resume();
  slicer.run('c', job('c', 1));
  while (!slicer.isIdle) slicer.resume();
  expect(world.steps.join('')).toBe('aaaacbba!b');
});

test('a job that a step starts shares its slice', () => {
  const { world, job, slicer } = createSlicer();
  slicer.run(
    'outer',
    job(
      'outer',
      2,
      () =>
        void slicer.run(
          {},
          job('inner', 3, () => LARGE),
        ),
    ),
  );
  expect(world.steps).toEqual(['outer', 'inner', 'inner']);
});
