/** Tests that another account's container mounts exactly the source that was checked. */
import { once } from 'node:events';
import { chownSync, mkdirSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { ContainerInventory } from '#runtime/agent/containers/docker/inventory.ts';
import type { TestEngine } from './engine.ts';
import { type ExecutorFixture, NOBODY } from './fixture.ts';

export function testStagedMounts(at: ExecutorFixture, engine: () => TestEngine): void {
  /** Runs a shell line in the engine's mount namespace and returns its exit code. */
  const atEngine = async (line: string) =>
    (await once(engine().spawn('sh', '-c', line), 'exit'))[0];
  const NO_STAGED_MOUNTS = 'test -z "$(ls /run/mesozoo-staged-mounts)"';

  it("mounts directories and files for another account, and leaves the host's mounts unchanged", async () => {
    const below = join(at.directory, 'below');
    const shared = `mount --bind ${at.directory} ${at.directory} && mount --make-shared ${at.directory}`;
    mkdirSync(below);
    expect(await atEngine(`${shared} && mount -t tmpfs tmpfs ${below}`)).toBe(0);
    writeFileSync(join(at.listed, 'file'), 'seen\n', { mode: 0o644 });
    const mounts = [
      { source: at.directory, target: '/own' },
      { source: join(at.listed, 'file'), target: '/file', readOnly: true },
      { source: 'kept', target: '/kept' },
    ];
    const overrides = { user: 'nobody', container: { mounts } };
    expect(await at.run('tee /own/below/a /kept/b </file', overrides)).toMatchObject({
      exitCode: 0,
    });
    expect(
      await atEngine(`test -s ${below}/a && ${NO_STAGED_MOUNTS} && umount -R ${at.directory}`),
    ).toBe(0);
  });

  it('does not start with a source that was replaced after the check', async () => {
    const source = join(at.directory, 'own');
    mkdirSync(source);
    chownSync(source, NOBODY, NOBODY);
    const { create } = ContainerInventory.prototype;
    const spy = vi.spyOn(ContainerInventory.prototype, 'create');
    onTestFinished(() => spy.mockRestore());
    spy.mockImplementation(function (this: ContainerInventory, ...asked) {
      renameSync(source, `${source}.old`);
      symlinkSync(at.listed, source);
      return create.apply(this, asked);
    });
    const mounts = [
      { source: at.directory, target: '/first' },
      { source, target: '/in' },
    ];
    expect(
      await at.agent.launch(at.task('true', { user: 'nobody', container: { mounts } })),
    ).toMatchObject({ failure: expect.stringContaining('changed after it had been checked') });
    expect(await atEngine(NO_STAGED_MOUNTS)).toBe(0);
  });
}
