/** Two hosts with real NFS 4.2 and autofs. harness/nfs.sh has their mounts. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, test } from 'vitest';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { useGuest } from './harness/guest.ts';

const guest = useGuest();
const HOSTS = ['guest', 'second'];
const SLURM = 'PATH=/opt/mesozoo/cli/slurm/bin:$PATH';
const asAnna = (script: string) => guest.run('anna', `${SLURM}; ${script}`);
const awaitState = (job: string, state: string) =>
  guest.waitUntil(
    'anna',
    `${SLURM}; sacct -nXj ${job} -o state | sort -u | xargs | grep -x ${state}`,
  );

beforeAll(async () => {
  // The modules belong to this host's linux.uml, so the cached system disk cannot have them.
  const modules = execFileSync('tar', ['-c', '-C', '/usr/lib/uml', 'modules'], {
    maxBuffer: 2 ** 28,
  });
  await guest.run('root', 'tar -x -C /usr/lib', modules);
  await guest.run('root', 'bash', readFileSync(join(import.meta.dirname, 'harness/nfs.sh')));
  await guest.run(
    'root',
    `mesozoo up --detach --data /var/lib/mesozoo --coords 1 --masters 1 --agents 1 --no-example
    # Joining would first build a package. So the second agent borrows the login of the first, and
    # stays in its network namespace. Its mounts are those of the second client all the same.
    export $(grep -zE '^MESOZOO_(NATS.*|.*_SECRET)=' /proc/$(pgrep -f 'name agent-[1]')/environ | tr '\\0' ' ')
    setsid --fork nsenter -t $(cat /run/second.pid) --mount --uts mesozoo run /opt/mesozoo/actors/agent/main.ts \\
      --name second --data /var/lib/second --http off &>second.log </dev/null`,
  );
  for (const host of HOSTS) await guest.waitUntil('anna', `${SLURM}; srun -w ${host} -D / true`);
});

test('a missing directory is refused at once, and found as soon as it exists', async () => {
  // The second host may only pass through /nfs/private, and so cannot open it.
  await guest.run('root', 'install -d -m 711 /srv/homes/private');
  for (const [directory, create] of [
    ['/nfs/late', () => asAnna('mkdir /nfs/late')],
    ['/nfs/private/late', () => guest.run('root', 'install -d -o anna /srv/homes/private/late')],
  ] as const) {
    const refused = await guest.tryRun('anna', `${SLURM}; sbatch -D ${directory} --wrap true`);
    expect(refused).toMatchObject({ exitCode: 1, stderr: expect.stringContaining(directory) });
    await create();
    // The second host's kernel still remembers that the name was missing.
    await guest.run('root', `! on-second runuser -u anna -- test -e ${directory}`);
    await expectFirstAttempt(directory);
  }
});

test('a directory that was deleted and created again is found at once', async () => {
  await asAnna('mkdir /nfs/again');
  await expectFirstAttempt('/nfs/again');
  await asAnna('rm -r /nfs/again; mkdir /nfs/again');
  await expectFirstAttempt('/nfs/again');
});

test("a job's predecessor may create its directory", async () => {
  await asAnna(
    `first=$(sbatch --parsable -H -w guest -D /nfs --wrap 'mkdir made')
    next=$(sbatch --parsable -d afterok:$first -w second -D /nfs/made --wrap true 2>warning)
    scontrol release $first; mesozoo wait --timeout 2m $next; grep /nfs/made warning`,
  );
});

test('jobs wait while no host can automount their directory, and status names the mount', async () => {
  await asAnna('ln -s /data/p link; srun -D /data/p/q true');
  const typo = await guest.tryRun('anna', `${SLURM}; sbatch -D /data/p/typo --wrap true`);
  expect(typo.stderr).toContain('missing or not accessible on every host');
  const held = await asAnna(
    `for directory in /data/p/q /direct/q ~/link/q; do sbatch --parsable -H -D $directory --wrap true; done
    sbatch --parsable -H -D /nfs -o /data/p/q/out --wrap true`,
  );
  // SIGUSR1 expires the idle mounts.
  await guest.run('root', 'mv /etc/exports.d/data.exports .; exportfs -r');
  await guest.waitUntil(
    'root',
    `pkill -USR1 -x automount; ! { cat /proc/mounts; on-second cat /proc/mounts; } | grep /srv/data`,
  );
  const during = await asAnna('sbatch --parsable -D /data/p/q --wrap true');
  await asAnna(`scontrol release ${held.replaceAll('\n', ',')}`);
  const jobs = [...held.split('\n'), during];

  for (const job of jobs)
    await guest.waitUntil('anna', `mesozoo explain ${job} | grep 'automounter cannot mount'`);
  const listProblems = async () => {
    const { stderr } = await guest.tryRun('root', 'mesozoo status');
    return stderr.match(/host \S+ cannot start .*? cannot mount [\w/]+/g)?.sort();
  };
  await expect
    .poll(listProblems)
    .toEqual(
      HOSTS.flatMap((host) =>
        ['/data/p', '/direct'].map((point) =>
          expect.stringMatching(`host ${host} .* cannot mount ${point}$`),
        ),
      ),
    );
  await awaitState(jobs.join(), 'PENDING');

  // The automounter tries a failed key again after a minute.
  await guest.run('root', 'mv data.exports /etc/exports.d; exportfs -r');
  await awaitState(jobs.join(), 'COMPLETED');
  await guest.waitUntil('root', 'mesozoo status');
});

test('a read-only export on one host costs no job, and status names that host', async () => {
  const array = await asAnna('sbatch --parsable -a 1-8 -D /tools --wrap true');
  await awaitState(array, 'COMPLETED');
  await guest.waitUntil('root', "mesozoo status 2>&1 | grep '^degraded: AGENT_FAULT .*second'");
});

/** Runs a job in `directory` on the second host, which must not reject it first. */
async function expectFirstAttempt(directory: string): Promise<void> {
  const tasks = await guest.readJson<TaskView[]>(
    'anna',
    `${SLURM}; timeout 120 sbatch -QW -w second -D ${directory} --wrap true; mesozoo ps --all --json`,
  );
  const task = tasks.toSorted((a, b) => a.submittedAtMs - b.submittedAtMs).at(-1);
  expect(task).toMatchObject({ state: 'TASK_FINISHED', attempts: 1 });
}
