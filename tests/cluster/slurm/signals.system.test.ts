/** Who gets a signal, and how often: with a program whose worker has inherited its handlers. */
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { createSlurmShell } from './shell.ts';

const shell = createSlurmShell({ cpusPerNode: 8 });
const SETUP = `mesozoo() { '${join(import.meta.dirname, '../../../cli/mesozoo')}' "$@"; }
has() { [ "$(grep -c "$2" log)" -ge "$1" ]; }
cat >train.pl <<'END'
sub note { open my $log, '>>', 'log'; print $log "@_\\n" }
$SIG{$_} = sub { note($worker ? 'main' : 'worker', $_[0]); $stop ||= $_[0] eq 'TERM' } for qw(USR1 USR2 TERM);
$worker = fork or do { sleep 1 while 1 };
note 'ready';
select undef, undef, undef, 0.1 until $stop and -e 'save';
sleep 1;
syswrite STDOUT, "saving\\n";
note 'saved';
kill 'KILL', $worker if @ARGV;
END
`;
const COUNT = `sort log | uniq -c | sed 's/^ *//'`;

describe.concurrent('signals', { timeout: 300_000 }, () => {
  it('reach the task on each node once, which saves although the script and srun have died', async () => {
    const lines = await shell(`${SETUP}
      id=$(sbatch --parsable -N2 --wrap 'trap : USR2; srun perl train.pl & echo $! >pid; wait; wait')
      await has 2 ready
      scancel -s USR1 $id; await has 2 USR1
      scancel -f -s USR2 $id; await has 2 USR2
      scancel $id; await has 2 TERM
      kill -9 $(cat pid); touch save; await has 2 saved; ${COUNT}`);
    expect(lines).toEqual(['2 main TERM', '2 main USR1', '2 main USR2', '2 ready', '2 saved']);
  });

  it('leave a step under salloc its grace period', async () => {
    const lines = await shell(`${SETUP} touch save
      salloc -Q -N2 sh -c 'echo $SLURM_JOB_ID >id; srun perl train.pl stops-worker' >/dev/null 2>&1 &
      await has 2 ready
      scancel $(cat id); wait; await is $(cat id) CANCELLED; ${COUNT}`);
    expect(lines).toEqual(['2 main TERM', '2 ready', '2 saved']);
  });

  it.each(['--no-mpi', '--mpi'])(
    'reach the handler below the shell of each rank: %s',
    async (mpi) => {
      const lines = await shell(`${SETUP} touch save
      id=$(mesozoo submit -d --nodes 2 ${mpi} --grace 5m -- 'perl train.pl stops-worker; echo next >>log')
      await has 2 ready
      scancel -s USR1 $id; await has 2 USR1
      scancel $id; await has 2 saved; ${COUNT}`);
      expect(lines).toEqual(['2 main TERM', '2 main USR1', '2 ready', '2 saved']);
    },
  );

  it('leave nothing of a step that has ended, or whose srun was killed', async () => {
    const lines = await shell(`cat >leave <<'END'
(setsid env -i sh -c 'trap "" PIPE; while sleep 0.2; do echo; done' & echo $! >>pids); exec sleep $1
END
      sbatch -QW -N2 -o out <<'END'
#!/bin/bash
gone() { for pid in $(cat pids); do while [ -e /proc/$pid ]; do sleep 0.1; done; done; }
srun sh leave 0; gone
srun sh leave 600 &
until [ $(wc -l <pids) = 4 ]; do sleep 0.1; done
kill -9 $!; gone
END
      wc -l <pids`);
    expect(lines).toEqual(['4']);
  });
});

it('a drain of one node warns the tasks on both, and requeues the job', async () => {
  const lines = await shell(`${SETUP} touch save
    id=$(sbatch --parsable -N2 --signal USR1@2 --wrap 'srun perl train.pl | cat')
    await has 2 ready
    mesozoo agent drain agent-2 --within 1s >/dev/null
    await is $id PENDING; ${COUNT}`);
  expect(lines).toEqual(['2 main TERM', '2 main USR1', '2 ready', '2 saved']);
}, 300_000);
