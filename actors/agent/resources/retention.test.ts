import { expect, test, vi } from 'vitest';
import { DAY_MS } from '#protocol/core/units.ts';
import type { TaskFiles } from '../../ports/task-files.ts';
import { AgentWorld } from '../testing/world.ts';

const MIB = 1024 * 1024;
const toSandbox = (number: number) => `job-0123456789.00000000${number}.1`;

/** Starts an agent with the sandboxes and artifacts of the tasks 1, which is in use, and 2. */
function start(timing = {}) {
  const world = new AgentWorld({ timing });
  const { processes, clock } = world;
  const disk = { missingBytes: 0 };
  const writtenAtMs = clock.wallMs() - 5 * DAY_MS;
  const artifacts: TaskFiles['artifacts'] = {
    list: () => ['1-0', '2-0'],
    readEndMs: () => writtenAtMs,
    remove: (name) => void processes.removed.push(name),
  };
  const rotation = { start: vi.fn(), ended: vi.fn() };
  const reclaimDisk = () => disk.missingBytes;
  const measureDisk = () => ({ freeBytes: 0, lowBytes: disk.missingBytes, headroomBytes: 0 });
  const files = { open: vi.fn(), reclaimDisk, measureDisk, rotation, artifacts };
  world.morePorts = { files: files as unknown as TaskFiles };
  world.inUse = [[1, 1]];
  world.lead('m1', 10);
  world.start();
  world.run(1000);
  for (const sandbox of [1, 2].map(toSandbox)) {
    processes.sandboxBytes.set(sandbox, MIB);
    world.launch(sandbox);
    processes.end(sandbox, { kind: 'exited', exitCode: 0 });
  }
  world.run(70_000);
  const passDays = (days: number) => {
    clock.suspend(days * DAY_MS);
    world.run(40_000);
    return processes.removed.splice(0);
  };
  return { world, disk, passDays };
}

test('output and artifacts expire by their own age, once a leader says that they are unused', () => {
  const { world, passDays } = start();
  expect(passDays(3)).toEqual(['2-0']);
  expect(passDays(5)).toEqual([toSandbox(2)]);
  world.inUse = undefined;
  expect(passDays(30)).toEqual([]);
  world.inUse = [];
  expect(passDays(1)).toEqual([toSandbox(1), '1-0']);
});

test('a full disk deletes no output and no artifact before its time', () => {
  const { world, disk, passDays } = start();
  world.processes.sandboxBytes.set(toSandbox(2), 100_000 * MIB);
  disk.missingBytes = 5000 * MIB;
  expect(passDays(1)).toEqual([]);
  expect(passDays(7)).toEqual([toSandbox(2), '2-0']);
});

test('the size limit takes no sandbox that is in use', () => {
  expect(start({ sandboxBytesMax: 1 }).passDays(1)).toEqual([toSandbox(2)]);
});
