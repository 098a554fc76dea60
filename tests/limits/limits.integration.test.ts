/** Limits and ends of commands in the kernel of this machine. */
import { execFileSync } from 'node:child_process';
import { chmodSync, existsSync, mkdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { requireIsolation, toAttributes } from '../../actors/agent/model/capabilities.ts';
import { isGone, readStat } from '../../runtime/agent/processes/linux/proc.ts';
import { casesOfEnds, casesOfLimits } from './cases.ts';
import { AWAIT_GO, Rig, until } from './rig.ts';

function newRig(options?: Rig['options']): Rig {
  const rig = new Rig(options);
  onTestFinished(() => rig.close());
  return rig;
}

describe('without cgroups', () => {
  it.each(Object.entries(casesOfEnds))('%s', (_, check) => check(newRig({ isolation: 'none' })));

  it('an agent says what it lacks, and why', () => {
    const abilities = newRig({ cgroupRoot: '/no/such/group' }).cgroups.abilities();
    expect(toAttributes(abilities)).toMatchObject({ cgroups: 'no', 'limits.mem': 'no' });
    expect(() => requireIsolation(abilities)).toThrow(/lacks limits.mem.*--cgroup-root/);
  });

  it('wrappers come from the launcher, whose death costs no command', async () => {
    const rig = newRig({ isolation: 'none' });
    const task = await rig.start(`${AWAIT_GO}; exit 5`);
    const launcher = readStat(readStat(task.identity.pid)!.parent)!.parent;
    expect(readFileSync(`/proc/${launcher}/cmdline`, 'utf8')).toMatch(/^mesozoo-launcher/);
    process.kill(launcher, 'SIGKILL');
    await until(() => isGone(readStat(launcher)));
    expect(await rig.run('exit 6')).toMatchObject({ exitCode: 6 });
    task.go();
    expect(await task.end()).toMatchObject({ exitCode: 5 });
  });
});

describe.runIf(process.getuid?.() === 0)('with cgroups', () => {
  it.each(Object.entries({ ...casesOfEnds, ...casesOfLimits }))('%s', (_, check) =>
    check(newRig()),
  );

  it('a device is closed where the agent says that it can be, unless it is given', async () => {
    const rig = newRig();
    const canClose = toAttributes(rig.cgroups.abilities())['limits.devices'] === 'yes';
    const devices = { closed: ['/dev/zero', '/dev/full', '/dev/gone'], given: ['/dev/full'] };
    const look = 'for name in zero full urandom; do head -c0 /dev/$name && echo $name; done';
    expect((await rig.run(look, { devices })).output).toBe(
      `${canClose ? '' : 'zero\n'}full\nurandom\n`,
    );
    expect((await rig.run(look)).output).toBe('zero\nfull\nurandom\n');
  });

  it('another account has its own groups, no way back, and no directory that is closed to it', async () => {
    const rig = newRig();
    const { output } = await rig.run('id; cat /proc/self/status', { user: 'nobody' });
    expect(output).toContain(execFileSync('id', ['nobody'], { encoding: 'utf8' }));
    expect(output).toMatch(/^Uid:(\t65534){4}$.*^CapPrm:\t0+$/ms);
    const directory = join(rig.data, 'closed');
    mkdirSync(directory, { mode: 0o770 });
    await expect(rig.run('true', { user: 'nobody', directory })).rejects.toEqual({
      failure: expect.stringContaining('may not be entered'),
    });
  });

  it.each(['711', '700'])('another account has a TMPDIR, with data of mode %s', async (mode) => {
    const rig = newRig();
    chmodSync(rig.data, mode);
    rig.restart();
    const { exitCode, output } = await rig.run('mktemp', { user: 'nobody' });
    expect([exitCode, existsSync(dirname(output))]).toEqual([0, false]);
  });

  it('a thousand short commands have their own ends, and leave nothing', async () => {
    const rig = newRig();
    const bounds = { cpus: 0.1, memMiBMax: 32, processesMax: 10 };
    const series = async () => {
      for (let code = 0; code < 125; code++)
        expect((await rig.run(`exit ${code}`, { cgroupLimits: bounds })).exitCode).toBe(code);
    };
    await Promise.all(Array.from({ length: 8 }, series));
  }, 120_000);
});
