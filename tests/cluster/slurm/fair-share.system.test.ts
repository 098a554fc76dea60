/** Fair share, priorities, holds and guarantees through the commands, as several users. */
import { execFile } from 'node:child_process';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { commandsDirectory } from '#cli/slurm/command.ts';
import { connectCluster } from '#runtime/nats/client-connection.ts';
import { startCluster, type TestCluster } from '../harness.ts';

let cluster: TestCluster;
const addresses = new Map<string, string>();

/** Returns the script's output and errors, whatever its exit code. */
function runAs(user: string, script: string): Promise<string> {
  const { directory } = cluster;
  const PATH = `${commandsDirectory}:${join(commandsDirectory, '../..')}:${process.env.PATH}`;
  const env = { PATH, HOME: directory, MESOZOO_NATS: addresses.get(user) };
  return new Promise((resolve) =>
    execFile(
      'bash',
      ['-c', `exec 2>&1; ${script}`],
      { cwd: directory, env, timeout: 120_000 },
      (_, stdout) => resolve(stdout.trimEnd()),
    ),
  );
}

beforeAll(async () => {
  cluster = await startCluster({
    coords: 1,
    masters: 1,
    agents: 1,
    auth: true,
    env: { MESOZOO_CPUS: '2', MESOZOO_MEM: '8192' },
  });
  const { call, close } = await connectCluster({
    url: cluster.natsUrl,
    cluster: 'mz',
  });
  for (const name of ['oli', 'ada', 'bob']) {
    await call('user.add', { name, account: userInfo().username });
    const { password } = await call('user.password', { name });
    addresses.set(name, cluster.natsUrl.replace('//', `//${name}:${password}@`));
  }
  await call('user.grant', { to: 'oli', right: 'operate' });
  await close();
}, 180_000);
afterAll(() => cluster?.stop());

it("users take turns, cannot outrank each other, and yield to a role's guarantee", async () => {
  const array = await runAs(
    'ada',
    `sbatch -c2 --array 1-10000 --wrap 'touch started; sleep 600' &&
    until [ -e started ]; do sleep 0.1; done`,
  );
  expect(array).toBe('Submitted batch job 1');
  const job = await runAs('bob', 'sbatch --parsable -c2 --wrap "sleep 600"');
  const [nice, explanation, shares, priorities] = await Promise.all([
    runAs('ada', 'sbatch --nice=-1000 --wrap true'),
    runAs('bob', `mesozoo explain ${job}`),
    runAs('bob', 'sshare -aP -o Account,User,NormShares,EffectvUsage,FairShare'),
    runAs('bob', 'sprio -u bob'),
  ]);
  expect(nice).toMatch(/^sbatch: error: .*Invalid --nice value/);
  expect(explanation).toContain('Factors: priority 0, fair share 1.000, age 0.000');
  expect(shares.split('\n')).toEqual([
    'Account|User|NormShares|EffectvUsage|FairShare',
    'default||1.000000|1.000000|',
    ' default|ada|0.500000|1.000000|0.250000',
    ' default|bob|0.500000|0.000000|1.000000',
  ]);
  expect(priorities.split('\n')).toEqual([
    '          JOBID PARTITION   PRIORITY       SITE        AGE  FAIRSHARE',
    `${job.padStart(15)} default        10000          0          0      10000`,
  ]);

  await runAs('oli', `scontrol hold ${job}`);
  expect(await runAs('bob', `squeue -hj${job} -o %r; scontrol release ${job}`)).toMatch(
    /^JobHeldAdmin\n.*Access\/permission denied/,
  );
  const next = await runAs(
    'oli',
    `scontrol release ${job}; scancel 1_1
    until id=$(squeue -h -tR -o %i | grep -vx 1_1); do sleep 0.5; done; echo $id`,
  );
  expect(next).toBe(job);

  const reclaimed = await runAs(
    'oli',
    `mesozoo policy capacity --half-life 7d; mesozoo role set hi --guarantee cpus=2
    mesozoo submit -q hi -- echo ran; scancel --signal KILL 1 ${job}`,
  );
  expect(reclaimed).toMatch(/^capacity, half-life 7d\n.*^ran$/ms);
}, 240_000);

it('once a role has a limit, a user cannot choose a partition that is not configured', async () => {
  const job = await runAs('ada', 'sbatch --parsable -H -p old -o old.out --wrap "echo kept"');
  await runAs('oli', 'mesozoo role set default --timeout-max 1h; mesozoo role set hi');
  const refusals = await runAs(
    'ada',
    `sbatch -p gpu -t 7-0 --wrap true || srun -p gpu true || salloc -p gpu true ||
    scontrol update JobId=${job} Partition=gpu || sinfo -h -o %R; sinfo -h -p gpu,old`,
  );
  const reason =
    'Invalid partition name specified: the role "gpu" is not configured, and this cluster has limits: use a role that exists (default, hi), or ask an operator to add it with "mesozoo role set gpu"';
  expect(refusals.split('\n')).toEqual([
    `sbatch: error: Batch job submission failed: ${reason}`,
    `srun: error: Unable to allocate resources: ${reason}`,
    `salloc: error: Job submit/allocate failed: ${reason}`,
    `scontrol: error: ${reason}`,
    'default',
    'hi',
  ]);
  expect(
    await runAs('ada', `scontrol release ${job}; until grep -s kept old.out; do sleep 0.1; done`),
  ).toBe('kept');

  // A step stays within its job's limit, whatever it asks for.
  await runAs('oli', 'mesozoo role set gpu --timeout-max 5s');
  const state = await runAs(
    'ada',
    `id=$(sbatch --parsable -W -p gpu --wrap 'srun -p other -t 7-0 sleep 600')
    sacct -nXP -j $id -o Partition,State`,
  );
  expect(state).toBe('gpu|TIMEOUT');
}, 240_000);
