/** What a container of another account mounts is what was checked. */
import { once } from 'node:events';
import { chownSync, mkdirSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { Inventory } from '../../runtime/agent/containers/docker/inventory.ts';
import type { TestEngine } from './engine.ts';
import { NOBODY, type Setting } from './setting.ts';

export function pinsSources(at: Setting, engine: () => TestEngine): void {
  /** The exit code of a line of shell among the engine's mounts. */
  const atEngine = async (line: string) =>
    (await once(engine().spawn('sh', '-c', line), 'exit'))[0];
  const NO_PINS = 'test -z "$(ls /run/mesozoo-pins)"';

  it('mounts directories and files for another account, and leaves the mounts of the machine as they were', async () => {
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
    const wish = { user: 'nobody', container: { mounts } };
    expect(await at.run('tee /own/below/a /kept/b </file', wish)).toMatchObject({ exitCode: 0 });
    expect(await atEngine(`test -s ${below}/a && ${NO_PINS} && umount -R ${at.directory}`)).toBe(0);
  });

  it('does not start with a source that was exchanged after it had been checked', async () => {
    const source = join(at.directory, 'own');
    mkdirSync(source);
    chownSync(source, NOBODY, NOBODY);
    const { create } = Inventory.prototype;
    const spy = vi.spyOn(Inventory.prototype, 'create');
    onTestFinished(() => spy.mockRestore());
    spy.mockImplementation(function (this: Inventory, ...asked) {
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
    expect(await atEngine(NO_PINS)).toBe(0);
  });
}
