/**
 * Real jobs on three nodes, of which the first fails them
 * (docs/design/scheduling.md#comparing-hosts).
 */
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { createSlurmShell } from './shell.ts';

const shell = createSlurmShell({ cpusPerNode: 2, hostnames: ['n1', 'n2', 'n3'] });
const SETUP = `mesozoo() { '${join(import.meta.dirname, '../../../cli/mesozoo')}' "$@"; }
`;

it('a node that cannot open output files costs no job, even with --no-requeue', async () => {
  // A file is in the place of the directory for n1.
  const lines = await shell(`${SETUP} touch n1
    id=$(sbatch --parsable --no-requeue -a 1-12 -o %N/%a --wrap 'echo $SLURM_ARRAY_TASK_ID >>runs; sleep 1')
    mesozoo wait $id >/dev/null 2>&1; wc -l <runs
    mesozoo status >status 2>&1; echo $?; grep -om1 'host n1 cannot start some tasks' status
    scontrol update NodeName=n1 State=RESUME; mesozoo status 2>&1 | grep 'cannot start' || true`);
  // One user's path is a warning, and leaves the cluster healthy.
  expect(lines).toEqual(['12', '0', 'host n1 cannot start some tasks']);
}, 300_000);

it('a job that fails by itself runs as often as its owner wrote, and releases no afterok job', async () => {
  const lines = await shell(`${SETUP}
    id=$(sbatch --parsable --wrap 'echo plain >>runs; mkdir started || exit 0; exit 3')
    after=$(sbatch --parsable -d afterok:$id --wrap 'echo deployed >>runs')
    mesozoo wait $after >/dev/null 2>&1 || sacct -XnP -j $id -o State,ExitCode
    mesozoo submit --retry 2 -- 'echo retried >>runs; exit 1' >/dev/null 2>&1 || true
    mesozoo submit -- sh -c 'echo quoting >>runs
      echo "mesozoo: failed to execute other: No such file" >&2; exit 127' >/dev/null 2>&1 || true
    cat runs; mesozoo status >/dev/null`);
  expect(lines).toEqual(['FAILED|3:0', 'plain', 'retried', 'retried', 'quoting']);
}, 300_000);

it('status names the command that retries exactly the jobs that have failed on a bad node', async () => {
  const lines = await shell(`${SETUP}
    sbatch -Q --wait -a 1-2 -w n2 --wrap 'exit 1' || true
    sbatch -Q --wait -a 1-14 --wrap '[ $SLURMD_NODENAME != n1 ] && sleep 1 && echo $SLURM_ARRAY_TASK_ID >>done' || true
    [ $(wc -l <done) -ge 10 ] && [ $(wc -l <done) -le 11 ] && echo 'three or four are lost'
    eval "$(mesozoo status 2>&1 | tr -s ' \\n' ' ' | grep -o 'mesozoo retry [0-9_ ]*' | head -1)" >/dev/null
    while [ -n "$(squeue -h)" ]; do sleep 0.5; done
    sort -n done | xargs; scontrol update NodeName=n1 State=RESUME`);
  expect(lines).toEqual(['three or four are lost', '1 2 3 4 5 6 7 8 9 10 11 12 13 14']);
}, 300_000);
