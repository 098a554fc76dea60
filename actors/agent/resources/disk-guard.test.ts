import { expect, test, vi } from 'vitest';
import { NOTHING } from '#protocol/resources/resources.ts';
import type { TaskFiles } from '../../ports/task-files.ts';
import { AgentWorld } from '../testing/world.ts';

const MIB = 1024 * 1024;
const STEP_MS = 50;

/** Starts an agent on a disk with 20,000 MiB of free space. */
function start() {
  const world = new AgentWorld({ total: { ...NOTHING, cpus: 8, disk: 100_000 } });
  const { sandboxBytes, removed } = world.processes;
  const countFreeBytes = () =>
    [...sandboxBytes].reduce(
      (free, [name, bytes]) => (removed.includes(name) ? free : free - bytes),
      20_000 * MIB,
    );
  const [lowBytes, headroomBytes] = [5120 * MIB, 1024 * MIB];
  const rotation = { start: vi.fn(), ended: vi.fn() };
  const files = {
    open: vi.fn(),
    rotation,
    reclaimDisk: () => Math.max(0, lowBytes - countFreeBytes()),
    measureDisk: () => ({ freeBytes: countFreeBytes(), lowBytes, headroomBytes }),
  };
  world.morePorts = { files: files as unknown as TaskFiles };
  world.lead('m1', 10);
  world.start();
  world.run(1000);
  const launch = (name: string, sizeMiB = 0, disk = 0) => {
    world.launch(name, { resources: { ...NOTHING, cpus: 0.1, disk } });
    sandboxBytes.set(name, sizeMiB * MIB);
  };
  const getLast = (name: string) => world.updates(name).at(-1);
  /** Writes at these rates in MiB/s, until a writer is stopped or the disk is full. */
  const write = (rates: Record<string, number>) => {
    const isStopped = (name: string) => getLast(name)?.state === 'TASK_FAILED';
    while (countFreeBytes() > 0 && !Object.keys(rates).some(isStopped)) {
      for (const [name, rate] of Object.entries(rates))
        sandboxBytes.set(name, (sandboxBytes.get(name) ?? 0) + (rate * MIB * STEP_MS) / 1000);
      world.run(STEP_MS);
    }
  };
  return { world, rotation, launch, write, getLast, countFreeBytes };
}

test.each([20, 2000])('a task that writes %i MiB/s is stopped, and no larger one', (rate) => {
  const { world, rotation, launch, write, getLast, countFreeBytes } = start();
  launch('large.1', 12_000);
  launch('runaway.1');
  world.run(60_000);
  write({ 'large.1': 1, 'runaway.1': rate });
  expect(getLast('runaway.1')).toMatchObject({
    reason: 'REASON_CONTAINER_LIMITATION_DISK',
    message: expect.stringContaining("would have filled its agent's disk"),
  });
  expect(getLast('large.1')?.state).toBe('TASK_RUNNING');
  expect(countFreeBytes() / MIB).toSatisfy((free: number) => free > 500 && free < 1024);
  expect(rotation.start.mock.calls).toEqual([['runaway.1', MIB]]);
});

test('a runaway is stopped although it takes most of the space during a measurement', () => {
  const { world, launch, getLast, countFreeBytes } = start();
  const { processes } = world;
  const grow = (bytes: number) =>
    processes.sandboxBytes.set('runaway.1', processes.sandboxBytes.get('runaway.1')! + bytes);
  launch('large.1', 12_000);
  launch('runaway.1');
  world.run(60_000);
  const measure = processes.measureSandboxes.bind(processes);
  let hasMeasured = false;
  vi.spyOn(processes, 'measureSandboxes').mockImplementationOnce((...args) => {
    grow(countFreeBytes() - 1100 * MIB);
    hasMeasured = true;
    measure(...args);
  });
  for (; !hasMeasured; world.run(STEP_MS)) grow(5 * MIB);
  grow(countFreeBytes());
  world.run(5000);
  expect(getLast('runaway.1')?.reason).toBe('REASON_CONTAINER_LIMITATION_DISK');
  expect(getLast('large.1')?.state).toBe('TASK_RUNNING');
});

test('no task is stopped for what another program writes, or within its requested disk', () => {
  for (const writer of ['another program', 'requested.1']) {
    const { world, launch, write, getLast } = start();
    launch('large.1', 12_000);
    launch('requested.1', 0, 10_000);
    world.run(60_000);
    write({ 'large.1': 1, [writer]: 200 });
    world.run(5000);
    for (const name of ['large.1', 'requested.1'])
      expect(getLast(name)?.state).toBe('TASK_RUNNING');
  }
});

test('a large task that writes little goes on after another program has used the headroom', () => {
  const { world, launch, getLast } = start();
  launch('large.1', 12_000);
  world.run(60_000);
  world.processes.sandboxBytes.set('another program', 7500 * MIB);
  for (let minute = 1; minute <= 20; minute++) {
    world.processes.sandboxBytes.set('large.1', (12_000 + 5 * minute) * MIB);
    world.run(60_000);
  }
  expect(getLast('large.1')?.state).toBe('TASK_RUNNING');
});

test('a task may allocate most of the free space at once', () => {
  const { world, launch, getLast } = start();
  launch('large.1', 18_500);
  world.run(120_000);
  expect(getLast('large.1')?.state).toBe('TASK_RUNNING');
});

test('of two writers only the faster is stopped, if its space is enough for the other', () => {
  const { world, launch, write, getLast } = start();
  launch('runaway.1');
  launch('export.1');
  write({ 'runaway.1': 100, 'export.1': 70 });
  for (let step = 0; step < 200; step++) {
    const { sandboxBytes } = world.processes;
    sandboxBytes.set('export.1', sandboxBytes.get('export.1')! + 3.5 * MIB);
    world.run(STEP_MS);
  }
  expect(getLast('runaway.1')?.state).toBe('TASK_FAILED');
  expect(getLast('export.1')?.state).toBe('TASK_RUNNING');
});

test('many fast writers are stopped before the disk is full', () => {
  const { launch, write, getLast, countFreeBytes } = start();
  const names = Array.from({ length: 16 }, (_, index) => `runaway-${index}.1`);
  for (const name of names) launch(name);
  const listRunning = () => names.filter((name) => getLast(name)?.state !== 'TASK_FAILED');
  while (listRunning().length > 0) {
    write(Object.fromEntries(listRunning().map((name) => [name, 100])));
    expect(countFreeBytes()).toBeGreaterThan(0);
  }
});

test("a runaway's files are removed instead of the results of others", () => {
  const { world, launch, write } = start();
  launch('result.1', 500);
  world.processes.end('result.1', { kind: 'exited', exitCode: 0 });
  launch('runaway.1');
  world.run(700_000);
  write({ 'runaway.1': 100 });
  world.run(70_000);
  expect(world.processes.removed).toEqual(['runaway.1']);
});

test('a large result stays while the disk has space', () => {
  const { world, launch } = start();
  launch('result.1', 12_000);
  world.processes.end('result.1', { kind: 'exited', exitCode: 0 });
  world.run(700_000);
  expect(world.processes.removed).toEqual([]);
});

test('a runaway that fills the disk at once is stopped, whatever took space before its launch', () => {
  const { world, launch, getLast, countFreeBytes } = start();
  world.run(60_000);
  world.processes.sandboxBytes.set('another program', 19_000 * MIB);
  launch('runaway.1');
  world.processes.sandboxBytes.set('runaway.1', countFreeBytes());
  world.run(2000);
  expect(getLast('runaway.1')?.reason).toBe('REASON_CONTAINER_LIMITATION_DISK');
});

test('a runaway is stopped although it fills the disk between a measurement and its result', () => {
  const { world, launch, getLast, countFreeBytes } = start();
  const { processes } = world;
  launch('runaway.1');
  const measure = processes.measureSandboxes.bind(processes);
  vi.spyOn(processes, 'measureSandboxes').mockImplementationOnce((names, measured) =>
    measure(names, (bytes) => {
      const sizes = new Map(bytes);
      processes.sandboxBytes.set('runaway.1', countFreeBytes());
      measured(sizes);
    }),
  );
  processes.sandboxBytes.set('another program', 5000 * MIB);
  world.run(10_000);
  expect(getLast('runaway.1')?.reason).toBe('REASON_CONTAINER_LIMITATION_DISK');
});

test('an old task that fills a small disk at once is stopped, and no larger one', () => {
  const { world, launch, getLast, countFreeBytes } = start();
  launch('large.1', 14_500);
  launch('runaway.1');
  world.run(300_000);
  world.processes.sandboxBytes.set('runaway.1', countFreeBytes());
  world.run(2000);
  expect(getLast('runaway.1')?.reason).toBe('REASON_CONTAINER_LIMITATION_DISK');
  expect(getLast('large.1')?.state).toBe('TASK_RUNNING');
});

test('no task is stopped while the disk stays full because of another program', () => {
  const { world, launch, write, getLast } = start();
  launch('large.1', 12_000);
  world.run(60_000);
  write({ 'large.1': 20, 'another program': 200 });
  world.run(600_000);
  expect(getLast('large.1')?.state).toBe('TASK_RUNNING');
});
