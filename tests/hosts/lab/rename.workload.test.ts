/** A host has one name (docs/design/hosts.md#host-names). */
import { expect, onTestFinished, test } from 'vitest';
import { Lab } from './lab.ts';

test('a host that is renamed in a power cut keeps its name and its job', async () => {
  const lab = await Lab.open();
  onTestFinished(() => lab.close());
  const head = await lab.startCluster('--coords 1 --masters 1');
  const n2 = await lab.addInstalledHost('n2');
  await lab.join(n2);
  const run = (script: string) => head.runOk(`cd; ${script}`, 'ada');
  const polling = { timeout: 90_000, interval: 1000 };
  const script = 'echo $SLURMD_NODENAME $SLURM_JOB_NODELIST $(hostname) >>runs; sleep 600';
  const job = await run(`touch runs; sbatch --parsable -w n2 --wrap '${script}'`);
  await expect.poll(() => run('cat runs'), polling).toBe('n2 n2 n2');

  await n2.cutPower();
  Object.assign(n2.options, { hostname: 'gpu2' });
  await n2.boot();
  await expect.poll(() => run('cat runs'), polling).toBe('n2 n2 n2\nn2 n2 gpu2');
  expect(await run('sinfo -h -N -o %N')).toBe('head\nn2');
  expect(await run('squeue -h -o %N')).toBe('n2');
  expect(await run('mesozoo host ls; mesozoo agent ls; mesozoo status')).not.toContain('gpu2');
  expect(await run(`mesozoo explain ${job}`)).toContain(
    'Attempt 1 on n2 was requeued: the host was rebooted while the task was running (loss 1 of 5)',
  );
  for (const name of ['n2', 'gpu2']) await run(`sbatch --hold -w ${name} --wrap true`);
}, 400_000);
