/** What volumes and custom executors need of the executors that run real processes. */
import { chmodSync, existsSync, globSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { withVolumes } from '../../actors/agent/volumes/task-volumes.ts';
import { openVolumeDirectories } from '../../runtime/agent/host/volume-directories.ts';
import { ensurePrograms } from './programs.ts';
import { Setting, soon, WAIT } from './setting.ts';

describe.skipIf(await ensurePrograms())('a process', () => {
  const at = new Setting({ user: 'nobody' });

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
      await soon(() => globSync(at.agent.pathOf(task, '../../.removed-*'))).toEqual([]);
      expect(readFileSync(join(directories.getPath('v'), 'file'), 'utf8')).toBe('kept\n');
      await new Promise((done) => directories.remove('v', done));
      expect([directories.list(), existsSync(at.directory)]).toEqual([[], true]);
    },
  );

  it.each(['here', '/data'])(
    "says why it has no volume at %s where the agent's data are closed",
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

  it('gets another weight while it runs', async () => {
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
