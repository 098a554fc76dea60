/** Clients that log in with their Unix account while the supervisor is away. */
import { readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { readStat } from '#runtime/basics/process-stat.ts';
import { connectCluster } from '#runtime/nats/client-connection.ts';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import { signalProcess } from '#supervisor/core/process-identity.ts';
import { isLong } from '../../long-form.ts';
import { ensurePythonModule } from '../../support/python.ts';
import { openShell } from '../shell.ts';
import { buildRelease } from './release.ts';

const root = resolve(import.meta.dirname, '../../..');
const UP = 'mesozoo up --detach --no-example --coords 1 --masters 1';
const PATIENT = { timeout: 240_000, interval: 100 };
/** The long form exceeds what a client waits without a supervisor, and Python for one answer. */
const PAUSE_MS = isLong ? 17_000 : 0;
/** The drill also upgrades a cluster without anonymous access. */
const ANONYMOUS = isLong ? ['on', 'off'] : ['on'];
const AS_ADA = 'export MESOZOO_OWNER=ada;';

/** These two programs print their user. Root becomes `nobody`, which may not read this clone. */
const NODE = `'${process.execPath}' --input-type=module -e '
import { connectCluster } from "${root}/runtime/nats/client-connection.ts";
if (process.getuid() === 0) process.setuid("nobody");
else process.env.MESOZOO_OWNER = "ada";
const connection = await connectCluster({ url: process.env.MESOZOO_NATS, cluster: "mz" });
console.log(connection.owner);
await connection.close();'`;
const PYTHON = `PYTHONPATH='${root}/integrations/python' '${await ensurePythonModule()}/python' -Bc '
import asyncio, mesozoo
async def main():
    async with mesozoo.connect() as cluster:
        print(cluster.connection.options["user"])
asyncio.run(main())'`;

async function startCluster(anonymous: string) {
  const shell = await openShell();
  shell.env.MESOZOO_ANONYMOUS = anonymous;
  shell.env.UPGRADE_TIMEOUT = '10m';
  await shell.run(`${UP} && mesozoo user add ada --account ${process.getuid!()}`);
  const data = new DataDirectory(join(shell.directory, '.mesozoo'));
  const supervisor = data.readProcesses().supervisor!;
  onTestFinished(() => void signalProcess(supervisor, 'SIGCONT'));
  return { ...shell, data, supervisor, address: { url: shell.natsUrl, cluster: 'mz' } };
}

test.for(ANONYMOUS)(
  'clients wait for a slow successor (anonymous %s)',
  { timeout: 600_000 },
  async (anonymous) => {
    const { run, attempt, directory, supervisor, address } = await startCluster(anonymous);
    // It is suspended before it has a socket.
    const prelude = `if (process.env.MESOZOO_HANDOVER && process.env.MALLOC_ARENA_MAX) {
      process.kill(process.pid, 'SIGSTOP');
    }`;
    await buildRelease(join(directory, 'next.tgz'), '99.0.0', prelude);
    const isRoot = process.getuid!() === 0;
    await run(`touch notices ${isRoot ? '&& mesozoo user add nobody' : ''}`);
    const upgrade = attempt('mesozoo upgrade next.tgz');
    await expect.poll(() => readStat(supervisor.pid)?.state, PATIENT).toBe('T');

    // These send no request, which would have to outlast the restart of the only coord.
    const command = 'mesozoo whoami --credentials 2> notices';
    const clients = Promise.all([command, NODE, PYTHON, `${AS_ADA} ${PYTHON}`].map(attempt));
    const readNotices = () => readFileSync(join(directory, 'notices'), 'utf8');
    await expect.poll(readNotices, PATIENT).toContain('no login yet');
    const aborter = new AbortController();
    const aborted = connectCluster(address, () => aborter.abort(), { signal: aborter.signal });
    await Promise.all([expect(aborted).rejects.toThrow('aborted'), pause(PAUSE_MS)]);
    const impatient = connectCluster(address, undefined, { loginTimeoutMs: 0 });
    await expect(impatient).rejects.toThrow(/the supervisor .* does not answer/);
    signalProcess(supervisor, 'SIGCONT');

    expect((await clients).map(({ output }) => output.trim())).toEqual([
      expect.stringMatching(/^user +local\n/),
      isRoot ? 'nobody' : 'ada',
      'local',
      'ada',
    ]);
    expect(await upgrade).toMatchObject({ isSuccess: true });
  },
);

test('without its supervisor, an anonymous cluster takes no other user for local', async () => {
  const { run, fail, data, supervisor, address } = await startCluster('on');
  signalProcess(supervisor, 'SIGSTOP');
  // A job that gets no login requeues itself through its agent.
  const job = `if mkdir first; then ${AS_ADA} scontrol requeue $SLURM_JOB_ID; sleep 600; fi`;
  const requeued = run(`mesozoo slurm sbatch --wait --mem 256 --wrap '${job}'`);
  const waiting = run(`${AS_ADA} mesozoo whoami 2> notices`);
  expect(await run('mesozoo whoami 2> /dev/null')).toBe('local\n');
  await expect.poll(() => run('grep -c "no login yet" notices'), PATIENT).toBe('1\n');
  await requeued;
  signalProcess(supervisor, 'SIGCONT');
  expect(await waiting).toBe('ada\n');

  signalProcess(supervisor, 'SIGKILL');
  const others = [`${AS_ADA} mesozoo slurm squeue`, `${AS_ADA} ${PYTHON}`, NODE];
  for (const output of await Promise.all(others.map(fail)))
    expect(output).toContain('has exited and left NATS running');
  expect(await run(`mesozoo whoami 2> /dev/null && ${PYTHON}`)).toBe('local\nNone\n');

  // The new supervisor stops the old NATS while this client waits.
  const restarted = run(UP);
  await expect.poll(() => data.readProcesses().supervisor?.pid, PATIENT).not.toBe(supervisor.pid);
  const connection = await connectCluster(address);
  await Promise.all([connection.close(), restarted]);

  await run('mesozoo down');
  await expect(connectCluster(address)).rejects.toThrow('No cluster answers');
}, 240_000);
