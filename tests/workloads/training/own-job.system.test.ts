/** Jobs on agent-only hosts, which have no login, manage themselves with the usual commands. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import { createTrainingHosts } from './hosts.ts';

const lab = createTrainingHosts();
const REFUSAL = expect.stringMatching(/without a login, .*whoami --env/);

/** Returns the lines that all attempts of the job have printed. */
async function runJob(name: string, options: string, script: string): Promise<string[]> {
  writeFileSync(lab.getPath(name), `#!/bin/bash\n${script}\n`);
  const output = await lab.run(
    `sbatch -QW --open-mode append -o ${name}.out ${options} ${name}; cat ${name}.out`,
  );
  return output.split('\n').filter((line) => !/^(slurmstepd|srun):|^Terminated/.test(line));
}

describe('a job without a login', { timeout: 300_000, concurrent: true }, () => {
  test('reads, signals and cancels itself, and cannot submit', async () => {
    const lines = await runJob(
      'single',
      '-w gpu1 -t 10 --export NONE',
      `echo $((SLURM_JOB_END_TIME - SLURM_JOB_START_TIME))
      squeue -hj $SLURM_JOB_ID -o '%T %e'
      sacct -nPj $SLURM_JOB_ID -o JobName
      srun --ntasks-per-node 1 printenv SLURM_NTASKS_PER_NODE
      sbatch --wrap true
      trap 'echo signalled' USR2
      scancel -b -s USR2 $SLURM_JOB_ID
      scancel $SLURM_JOB_ID && sleep 600`,
    );
    const row = expect.stringMatching(/^RUNNING \d{4}-/);
    expect(lines).toEqual(['600', row, 'single', 'batch', '1', REFUSAL, 'signalled']);
  });

  test('requeues its element of an array', async () => {
    const lines = await runJob(
      'element',
      '-w gpu2 -a 3,5',
      `[ $SLURM_ARRAY_TASK_ID = 5 ] || exit 0
      id=$SLURM_ARRAY_JOB_ID
      [ "$SLURM_RESTART_COUNT" ] || { scontrol requeue $id'_5' && sleep 600; exit; }
      scontrol show job $SLURM_JOB_ID | grep -o 'Restarts=.'
      scontrol requeue $id'_3'
      "$MESOZOO_CLI" kill $id'_5' >/dev/null && sleep 600`,
    );
    expect(lines).toEqual(['Restarts=1', REFUSAL]);
  });

  test("requeues itself with the reference's curl, in a sandbox of another account", async () => {
    const reference = new URL('../../../docs/operations/logins.md', import.meta.url);
    const [curl] = /^echo "Authorization.*\n.*/m.exec(readFileSync(reference, 'utf8'))!;
    const script = `[ -z "$MESOZOO_RESTARTS" ] || exec echo again\n${curl} && sleep 600`;
    writeFileSync(lab.getPath('curl.sh'), script);
    const options = '--on gpu2 --cpus 0.1 --sandbox --user nobody --include curl.sh --export NONE';
    const task = await lab.run(`mesozoo submit --detach ${options} -- sh curl.sh`);
    await lab.run(`mesozoo wait ${task}`);
    expect(await lab.run(`mesozoo logs ${task}`)).toMatch(/again$/);
  });
});

test('a step on the second node requeues its job while the agents restart', async () => {
  const job = runJob(
    'gang',
    '-N2 -x head',
    `[ -z "$SLURM_RESTART_COUNT" ] || exec echo restart $SLURM_RESTART_COUNT
    srun -N1 -n1 -r1 --export NONE sh -c 'touch calling; scontrol requeue $SLURM_JOB_ID' && sleep 600`,
  );
  await expect.poll(() => existsSync(lab.getPath('calling')), { timeout: 120_000 }).toBe(true);
  await Promise.all(
    [lab.getHost('gpu1'), lab.getHost('gpu2')].map((host) => {
      const { children } = new DataDirectory(host.path('/var/lib/mesozoo')).readProcesses();
      const { pid } = children.find(({ name }) => name.startsWith('agent'))!;
      // The request waits in the socket of the stopped agent, and is lost with it.
      return host.runOk(`kill -STOP ${pid}; sleep 4; kill -KILL ${pid}`);
    }),
  );
  expect(await job).toEqual(['restart 1']);
}, 300_000);

test("sinfo answers TorchX's query of the memory", async () => {
  expect(await lab.run('sinfo --format %P,%m --noconvert')).toBe('PARTITION,MEMORY\ndefault*,4096');
});
