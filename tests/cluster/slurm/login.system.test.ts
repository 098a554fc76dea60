/**
 * The login environment of a batch script. The job's prologue runs without root, in a mount
 * namespace whose /etc/passwd has an account for it.
 */
import { execFile } from 'node:child_process';
import { chmodSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { commandsDirectory } from '#cli/slurm/command.ts';
import { sbatch } from '#cli/slurm/commands/sbatch.ts';
import { readOptions } from '#cli/slurm/getopt.ts';
import { buildLaunchFields } from '#cli/slurm/prologue.ts';
import { planLogin } from '#cli/slurm/request/login.ts';
import { readLimits } from '#cli/slurm/resource-limits.ts';

const UID = 4242;
const SCRIPT = `#!/bin/bash
echo "$USER $LOGNAME $SHELL \${HOME##*/} \${A-unset} \${PATH##*:}"
! declare -F module >/dev/null || module`;
const PROFILE = 'export A=profile PATH=$PATH:/profile';
const WITHOUT_PROFILE = expect.stringMatching(/^anna anna \S+ home unset (?!\/profile)/);

interface Job {
  readonly option?: string;
  readonly profile?: string;
  readonly shell?: string;
  readonly exported?: Record<string, string>;
}

/** Returns the lines of the script's output, after those of its errors. */
async function run(job: Job): Promise<string[]> {
  const { option = '--export=NONE', profile = PROFILE, shell = '/bin/bash', exported = {} } = job;
  const home = join(mkdtempSync(join(tmpdir(), 'mesozoo-login-')), 'home');
  onTestFinished(() => rmSync(join(home, '..'), { recursive: true }));
  mkdirSync(join(home, 'slurm'), { recursive: true });
  for (const path of ['..', '.', 'slurm']) chmodSync(join(home, path), 0o777);
  const { options } = readOptions([option], sbatch);
  const { argv, files } = buildLaunchFields({
    ...{ kind: 'batch', name: 'job', options, cluster: 'mz', submitDirectory: home, words: [] },
    allocation: { nodes: 1, tasks: 1, resources: { cpus: 1, gpus: 0 }, constraints: [] },
    script: Buffer.from(SCRIPT),
    limits: readLimits(undefined),
    needsBash: false,
    login: planLogin(options, exported),
  });
  const write = (path: string, data: string | Buffer) => {
    writeFileSync(join(home, path), data);
    chmodSync(join(home, path), 0o755);
  };
  for (const { path, data, dataBase64 } of files!)
    write(path, data ?? Buffer.from(dataBase64!, 'base64'));
  write('.profile', profile);
  write('passwd', `anna:x:${UID}:${UID}::${home}:${shell}\n`);
  const enter = `mount --bind passwd /etc/passwd && exec setpriv --reuid ${UID} --regid ${UID} --clear-groups "$@"`;
  const { stdout, stderr } = await promisify(execFile)(
    'unshare',
    ['--mount', 'sh', '-c', enter, 'sh', ...argv!],
    {
      cwd: home,
      env: { PATH: '/usr/bin:/bin', HOME: '/sandbox', MESOZOO_SANDBOX: home, ...exported },
    },
  );
  return (stderr + stdout).trimEnd().split('\n');
}

test.each([
  '--export=NONE',
  '--export=B',
  '--export=ALL,B=1',
  '--get-user-env',
  '--get-user-env=30L',
])("%s gives the account's variables and its profile", async (option) => {
  expect(await run({ option })).toEqual(['anna anna /bin/bash home profile /profile']);
});

test.each(['--export=ALL', '--export=NIL'])('%s reads no profile', async (option) => {
  expect(await run({ option })).toEqual([expect.stringMatching(/ sandbox unset \/bin$/)]);
});

test('exported variables win over the profile', async () => {
  const exported = { A: 'mine', HOME: '/mine', PATH: '/usr/bin:/bin:/mine' };
  expect(await run({ exported })).toEqual(['anna anna /bin/bash mine mine /mine']);
});

test("a profile may print, start a daemon and export functions, and Slurm's commands stay first", async () => {
  const profile = `${PROFILE}; echo A=noise; echo noise >&2; exec >log; set -C; sleep 600 &
    module() { echo "\${PATH%%:*}"; }; export -f module`;
  const [variables, first] = await run({ profile });
  expect(variables).toBe('anna anna /bin/bash home profile /profile');
  // The prologue finds the commands only if the account can reach this clone.
  expect([commandsDirectory, '/usr/bin']).toContain(first);
});

test.each([
  ['hangs', { option: '--get-user-env=1', profile: 'sleep 600' }, /warning: .*more than 1 s/],
  ['fails', { profile: 'exit 3' }, /warning: .*exit code 3/],
])('a profile that %s costs a warning, and not the job', async (_, job, warning) => {
  expect(await run(job)).toEqual([expect.stringMatching(warning), WITHOUT_PROFILE]);
});

test.each([{ shell: '/usr/sbin/nologin' }, { option: '--get-user-env=S' }])(
  "%o gives only the account's variables",
  async (job) => expect(await run(job)).toEqual([WITHOUT_PROFILE]),
);

test('a malformed --get-user-env is refused', async () => {
  await expect(run({ option: '--get-user-env=soon' })).rejects.toThrow('[SECONDS][S|L]');
});
