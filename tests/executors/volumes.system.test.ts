/** Tests of the executor features that volumes and custom executors depend on. */
import { chmodSync, existsSync, globSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { withVolumes } from '#actors/agent/volumes/task-volumes.ts';
import { openVolumeDirectories } from '#runtime/agent/host/volume-directories.ts';
import { ExecutorFixture, eventually, WAIT } from './fixture.ts';

describe('a process', () => {
  const at = new ExecutorFixture({ user: 'nobody' });

  it.each(["it's/here", '/data'])(
    'has a volume at %s, which outlives the sandbox',
    async (path) => {
      const directories = openVolumeDirectories(join(dirname(at.directory), 'volumes'));
      expect(
        await new Promise((done) => directories.create(['v'], 'nobody', done)),
      ).toBeUndefined();
      const task = withVolumes(
        at.task(`echo kept >"${path}/file" && ln -s ${at.directory} "$MESOZOO_VOLUME_MY_V/link"`),
        [{ id: 'v', name: 'my-v', path, sizeMiB: 1 }],
        directories.getPath,
      );
      expect(await at.agent.run(task)).toMatchObject({ exitCode: 0 });
      at.agent.processes.removeSandbox(task.attemptId);
      await eventually(() => globSync(at.agent.getPath(task, '../../.removed-*'))).toEqual([]);
      expect(readFileSync(join(directories.getPath('v'), 'file'), 'utf8')).toBe('kept\n');
      await new Promise((done) => directories.remove('v', done));
      expect([directories.list(), existsSync(at.directory)]).toEqual([[], true]);
    },
  );

  it.each(['here', '/data'])(
    "explains that it cannot mount a volume at %s if the agent's data directory is inaccessible",
    async (path) => {
      chmodSync(dirname(at.directory), 0o700);
      const task = withVolumes(
        at.task('true'),
        [{ id: 'v', name: 'v', path, sizeMiB: 1 }],
        () => at.directory,
      );
      expect(await at.agent.run(task)).toMatchObject({
        exitCode: 1,
        stderr: expect.stringContaining('--data'),
      });
    },
  );

  it('changes the CPU weight of a running task', async () => {
    const group = (controller: string) =>
      `$(grep -E '[:,]${controller}[:,]' /proc/self/cgroup | cut -d: -f3)`;
    const running = await at.start(
      `${WAIT}; cd /sys/fs/cgroup; cat cpu${group('cpu')}/cpu.shares .${group('')}/cpu.weight`,
      { user: 'root' },
    );
    at.agent.executor.setCpuWeight!(running.handle, 3);
    at.release(running);
    await running.ended;
    expect(at.agent.output(running.task)).toMatch(/^(3072|300)$/m);
  });
});
