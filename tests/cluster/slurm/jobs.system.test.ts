/** How jobs end, their ids and dependencies, `scontrol update`, and submitit, on a real cluster. */
import { describe, expect, it } from 'vitest';
import { ensureSubmitit } from './python-tools.ts';
import { createSlurmShell } from './shell.ts';

const shell = createSlurmShell({ cpusPerNode: 4 });
const has = (text: string) => expect.stringContaining(text);
const cancelled = (suffix: string) =>
  expect.stringMatching(
    new RegExp(`JOB \\d+ ON \\S+ CANCELLED AT [\\d-]+T[\\d:]+${suffix} \\*{3}$`),
  );

describe.concurrent('Slurm jobs', { timeout: 300_000 }, () => {
  it.runIf(process.getuid?.() === 0)('fail if a child is killed for memory', async () => {
    const lines = await shell(`
      a=$(sbatch --parsable --mem 32M -o out --wrap 'dd if=/dev/zero of=/dev/null bs=100M count=1; echo done')
      sbatch -QW -d afterok:$a --wrap 'touch ran' || ls
      sacct -nPX -j $a -o state,exit; tail -2 out`);
    expect(lines).toEqual(['out', 'OUT_OF_MEMORY|0:125', 'done', has('oom-kill')]);
  });

  it('give each element a number that the commands accept', async () => {
    const lines = await shell(`
      a=$(sbatch --parsable -a 4,6,8,%1 -o out-%j --wrap 'echo $((SLURM_JOB_ID - SLURM_ARRAY_JOB_ID)); sleep 600')
      scontrol hold $((a + 2))
      await test -s out-$((a + 1))
      scancel $((a + 1))
      await test -s out-$((a + 3))
      squeue -h -j $((a + 2)),$((a + 3)) -o '%A %K %r' | while read id rest; do echo $((id - a)) $rest; done
      scancel $a; cat out-$((a + 1))`);
    expect(lines.filter((line) => line !== 'Terminated')).toEqual([
      '2 6 JobHeldUser',
      '3 8 None',
      '1',
      cancelled(''),
    ]);
  });

  it('are suspended, get a new time limit, and say in their output what ended them', async () => {
    const lines = await shell(`
      a=$(sbatch --parsable -t 10 --no-requeue -o out --wrap 'echo $$ >pid; exec sleep 600')
      await test -s pid
      scontrol requeue $a || scontrol suspend $a
      await grep -q stopped /proc/$(cat pid)/status
      scontrol update JobId=$a TimeLimit=+5 JobName='new name' Comment=a=b Requeue=1
      squeue -h -j $a -o '%t %l %j %k'
      scontrol requeuehold $a; await grep -q REQUEUE out; cat out; rm pid
      scontrol release $a; await test -s pid
      scontrol update JobId=$a TimeLimit=0:01; await grep -q LIMIT out; cat out
      scontrol write batch_script $a - | tail -1`);
    expect(lines).toEqual([
      ...[has('Requested operation is presently disabled'), 'S 15:00 new name a=b'],
      ...[cancelled(' DUE TO JOB REQUEUE'), cancelled(' DUE TO TIME LIMIT'), has('exec sleep 600')],
    ]);
  });

  it('are polled with --only-job-state, and named by scancel -v', async () => {
    const [id, ...lines] = await shell(`
      a=$(sbatch --parsable -H --wrap true); echo $a
      squeue -j $a --only-job-state -h -o %T
      scancel -vQ -s USR1 $a.0 $a
      scancel -v $a >/dev/null
      squeue -j 999999 --only-job-state -h -o %T
      squeue -j $a --only-job-state -t all -h -o %t`);
    expect(lines).toEqual([
      'PENDING',
      `scancel: Signal 10 to step ${id}.0`,
      `scancel: Signal 10 to job ${id}`,
      `scancel: Terminating job ${id}`,
      'CA',
    ]);
  });

  it('wait for either of two dependencies, and run with updated resources', async () => {
    const lines = await shell(`
      a=$(sbatch --parsable -H --wrap 'sleep 600')
      b=$(sbatch --parsable -d afterok:$a -o out --wrap 'echo $SLURM_CPUS_ON_NODE $SLURM_JOB_PARTITION')
      scontrol update JobId=$b Dependency="afterok:$a?after:$a" NumCPUs=2 Partition=other
      scontrol release $a; await test -s out; cat out; scancel $a`);
    expect(lines).toEqual(['2 other']);
  });
});

it('submitit maps, fails, cancels, spans nodes and resumes from a checkpoint', async () => {
  const command = `'${await ensureSubmitit()}/python' '${import.meta.dirname}/with_submitit.py'`;
  expect(await shell(command)).toContain('all checks passed');
}, 300_000);
