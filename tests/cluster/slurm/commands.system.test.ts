/** Slurm's commands on a real cluster, run from a shell. */
import { describe, expect, it } from 'vitest';
import { createSlurmShell } from './shell.ts';

const shell = createSlurmShell({ cpusPerNode: 2 });
const has = (text: string) => expect.stringContaining(text);

describe("Slurm's commands", { timeout: 300_000 }, () => {
  it('run a script with its directives, arguments and functions, and account for it', async () => {
    const lines = await shell(`
      module() { echo "module $*"; }; export -f module
      printf '%s\\n' '#!/bin/bash' '#SBATCH -J "my job" -c 1 -o logs/%x.out' '#SBATCH --qos=high' \\
        'module load $1' 'echo $SLURM_JOB_NAME $SLURM_CPUS_PER_TASK >&2' 'echo $SLURM_JOB_ID >id' 'exit 3' >job.sh
      sbatch --wait -c 2 job.sh gcc || echo "ends with $?"
      cat 'logs/my job.out'
      sacct -XP -j $(cat id) -o jobname,state,exit,alloccpus
      sbatch -c 3 --wrap true || ls -A`);
    expect(lines).toEqual([
      ...[has('--qos'), expect.stringMatching(/^Submitted batch job \d+$/), 'ends with 3'],
      ...['module load gcc', 'my job 2', 'JobName|State|ExitCode|AllocCPUS', 'my job|FAILED|3:0|2'],
      ...[has('Requested node configuration is not available'), 'id', 'job.sh', 'logs'],
    ]);
  });

  it.runIf(process.getuid?.() === 0)('report a job that exceeds its requested memory', async () => {
    const lines = await shell(`
      take='dd if=/dev/zero of=/dev/null bs=100M count=1'
      a=$(sbatch --parsable --mem 32M --wrap "$take")
      b=$(sbatch --parsable --wrap "$take")
      await is $a OUT_OF_MEMORY
      await is $b COMPLETED
      sacct -XnP -j $a -o state,exit`);
    expect(lines).toEqual(['OUT_OF_MEMORY|0:125']);
  });

  it('hold, list, cancel and wait for the elements of an array', async () => {
    const lines = await shell(`
      a=$(sbatch --parsable -H -a 0-4%2 --wrap 'echo $SLURM_ARRAY_TASK_ID of $SLURM_ARRAY_TASK_COUNT')
      b=$(sbatch --parsable -d afterany:$a --export NONE -o all --wrap "srun cat slurm-$a""_*.out")
      scancel $a'_[1-2]'
      scontrol update JobId=$b TimeLimit=1-2
      squeue -h -j $a,$b -o '%K %t %l %R'
      scontrol release $a
      await is $b COMPLETED
      cat all
      sacct -XnP -j $a -o JobID,State | cut -d_ -f2`);
    expect(lines).toEqual([
      ...['0,3-4%2 PD UNLIMITED (JobHeldUser)', 'N/A PD 1-02:00:00 (Dependency)'],
      ...[
        '0 of 5',
        '3 of 5',
        '4 of 5',
        '0|COMPLETED',
        '3|COMPLETED',
        '4|COMPLETED',
        '[1-2%2]|CANCELLED',
      ],
    ]);
  });

  it('keep what a job or a step has printed before it opens /dev/stdout', async () => {
    const lines = await shell(`sbatch -QW -o out <<'END' || echo failed
#!/bin/bash
echo 1; echo 2 >/dev/stderr
srun sh -c 'echo 3; echo 4 >/dev/stdout'
srun -o step sh -c 'echo 5; echo 6 >&2; echo 7 >/dev/stdout; printf 8 >/dev/stderr'
END
      cat out step; echo
      srun sh -c 'echo 9; echo 10 >/dev/stdout'`);
    expect(lines).toEqual(['1', '2', '3', '4', '5', '6', '7', '8', '9', '10']);
  });

  it('start steps on all nodes of a job that holds the whole cluster', async () => {
    const lines = await shell(`sbatch -QW -N2 --ntasks-per-node=2 -o out <<'END' || echo failed
#!/bin/bash
seq 100000 | srun -l sh -c 'echo $MESOZOO_RANK $SLURM_LOCALID $(wc -l) >/dev/stdout' | sort
for i in 1 2 3; do srun -n1 -c2 sh -c 'mkdir $MESOZOO_RANK && sleep 0.5 && rmdir $MESOZOO_RANK' & done; wait
srun -n2 sh -c 'exit $((SLURM_PROCID * 7))'; echo $?
srun -n5 true || true
END
      cat out`);
    expect(lines).toEqual([
      ...['0: 0 0 100000', '1: 0 1 100000', '2: 1 0 100000', '3: 1 1 100000'],
      ...[has('task 1: Exited with exit code 7'), '7', has('More processors requested')],
    ]);
  });

  it('allocate a job for an srun outside of any job', async () => {
    const lines = await shell(`
      echo hi | srun sh -c 'cat; exit 4' 2>/dev/null || echo $?
      srun -n3 printenv SLURM_PROCID 2>/dev/null | sort`);
    expect(lines).toEqual(['hi', '4', '0', '1', '2']);
  });

  it('signal the steps or the script, and requeue a job under the same id', async () => {
    const lines = await shell(`id=$(sbatch --parsable -o out --open-mode=append <<'END'
#!/bin/bash
[ -z "$SLURM_RESTART_COUNT" ] || exec echo "again $SLURM_RESTART_COUNT"
trap 'echo script; kill -USR1 $!' USR2
mkfifo never
srun bash -c 'trap "echo step" USR2; trap "echo passed" USR1; : >ready; while :; do read -t 0.1 <>never; done' 2>/dev/null &
while :; do wait; done
END
      )
      await test -e ready
      scancel $id --signal USR2; await grep -q step out
      scancel -b -s USR2 $id; await grep -q passed out
      scontrol requeue $id; await is $id COMPLETED
      cat out`);
    expect(lines).toEqual(['step', 'script', 'passed', has('DUE TO JOB REQUEUE'), 'again 1']);
  });

  it('send SIGTERM once to the task of a cancelled job', async () => {
    const lines = await shell(`cat >count.pl <<'END'
$SIG{TERM} = sub { $count++ };
# srun is held back, because two signals that arrive together count as one.
kill 'STOP', @ARGV;
open my $ready, '>', 'ready';
sleep 1 until $count;
kill 'CONT', @ARGV;
sleep 2;
open my $result, '>', 'count';
print $result "$count\\n";
END
      id=$(sbatch --parsable --wrap 'exec srun perl count.pl $$')
      await test -e ready
      scancel $id; await test -s count
      cat count`);
    expect(lines).toEqual(['1']);
  });

  it('requeue a job and survive its SIGTERM, even while exiting', async () => {
    const lines = await shell(`cat >signalled.cjs <<'END'
process.on('exit', () => require('node:child_process').execSync('while kill $PPID; do :; done >&- 2>&- & sleep 0.1'))
END
      id=$(sbatch --parsable --wrap '[ -e ran ] || { touch ran; sleep 600; }')
      await test -e ran
      NODE_OPTIONS='--require ./signalled.cjs' scontrol requeue $id; echo $?
      await is $id COMPLETED`);
    expect(lines).toEqual(['0']);
  });

  it('signal a job before its time limit, and kill it at the limit', async () => {
    const lines = await shell(`
      late=$(sbatch --parsable -t 0:01 --wrap 'sleep 600')
      warned=$(sbatch --parsable -W -t 10 --signal B:USR2@599 --wrap 'sleep 600' || true)
      kill -l $(sacct -XnP -o ExitCode -j $warned | cut -d: -f2)
      await is $late TIMEOUT`);
    expect(lines).toEqual(['USR2']);
  });
});
