/** Tests limits and cleanup under this host's kernel. */
import { execFileSync } from 'node:child_process';
import { chmodSync, existsSync, mkdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { requireIsolation, toAttributes } from '#actors/agent/model/capabilities.ts';
import { isGone, readStat } from '#runtime/agent/linux/proc.ts';
import { cleanupCases, limitCases } from './cases.ts';
import { deviceCases } from './device-cases.ts';
import { AWAIT_GO, ProcessFixture, until } from './process-fixture.ts';

function createFixture(options?: ProcessFixture['options']): ProcessFixture {
  const fixture = new ProcessFixture(options);
  onTestFinished(() => fixture.close());
  return fixture;
}

describe('without cgroups', () => {
  it.each(Object.entries(cleanupCases))('%s', (_, check) =>
    check(createFixture({ isolation: 'none' })),
  );

  it('an agent reports its missing capabilities with the reason', () => {
    const capabilities = createFixture({ cgroupRoot: '/no/such/group' }).cgroups.getCapabilities();
    expect(toAttributes(capabilities)).toMatchObject({ cgroups: 'no', 'limits.mem': 'no' });
    expect(() => requireIsolation(capabilities)).toThrow(/lacks limits.mem.*--cgroup-root/);
  });

  it('wrappers are forked from the launcher, and commands survive its death', async () => {
    const fixture = createFixture({ isolation: 'none' });
    const task = await fixture.start(`${AWAIT_GO}; exit 5`);
    const launcher = readStat(readStat(task.identity.pid)!.parent)!.parent;
    expect(readFileSync(`/proc/${launcher}/cmdline`, 'utf8')).toMatch(/^mesozoo-launcher/);
    process.kill(launcher, 'SIGKILL');
    await until(() => isGone(readStat(launcher)));
    expect(await fixture.run('exit 6')).toMatchObject({ exitCode: 6 });
    task.go();
    expect(await task.end()).toMatchObject({ exitCode: 5 });
  });
});

describe('with cgroups', () => {
  it.each(Object.entries({ ...cleanupCases, ...limitCases, ...deviceCases }))('%s', (_, check) =>
    check(createFixture()),
  );

  it('another account gets its own groups, cannot regain root, and cannot start in an inaccessible directory', async () => {
    const fixture = createFixture();
    const { output } = await fixture.run('id; cat /proc/self/status', { user: 'nobody' });
    expect(output).toContain(execFileSync('id', ['nobody'], { encoding: 'utf8' }));
    expect(output).toMatch(/^Uid:(\t65534){4}$.*^CapPrm:\t0+$/ms);
    const directory = join(fixture.data, 'closed');
    mkdirSync(directory, { mode: 0o770 });
    await expect(fixture.run('true', { user: 'nobody', directory })).rejects.toEqual({
      failure: expect.stringContaining('is not accessible'),
    });
  });

  it.each(['711', '700'])(
    'another account gets a TMPDIR if the data directory has mode %s',
    async (mode) => {
      const fixture = createFixture();
      chmodSync(fixture.data, mode);
      fixture.restart();
      const { exitCode, output } = await fixture.run('mktemp', { user: 'nobody' });
      expect([exitCode, existsSync(dirname(output))]).toEqual([0, false]);
    },
  );

  it('a thousand short commands each get their own exit status, and leave nothing behind', async () => {
    const fixture = createFixture();
    const bounds = { cpus: 0.1, memMiBMax: 32, processesMax: 10 };
    const series = async () => {
      for (let code = 0; code < 125; code++)
        expect((await fixture.run(`exit ${code}`, { cgroupLimits: bounds })).exitCode).toBe(code);
    };
    await Promise.all(Array.from({ length: 8 }, series));
  }, 120_000);
});
