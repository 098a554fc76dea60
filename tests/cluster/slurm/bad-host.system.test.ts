/** Real jobs on three nodes, of which the first fails them (decision 157). */
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { createSlurmShell } from './shell.ts';

const shell = createSlurmShell({ cpusPerNode: 2, hostnames: ['n1', 'n2', 'n3'] });
const SETUP = `mesozoo() { '${process.execPath}' '${join(import.meta.dirname, '../../../cli/main.ts')}' "$@"; }
`;

it('a node that cannot open output files costs no job, even with --no-requeue', async () => {
  // A file is in the place of the directory for n1.
  const lines = await shell(`${SETUP} touch n1
    id=$(sbatch --parsable --no-requeue -a 1-12 -o %N/%a --wrap 'echo $SLURM_ARRAY_TASK_ID >>runs; sleep 1')
    mesozoo wait $id >/dev/null 2>&1; wc -l <runs
    mesozoo status >status 2>&1 || echo $?; grep -om1 'host n1 cannot start some tasks' status
    scontrol update NodeName=n1 State=RESUME; mesozoo status >/dev/null`);
  expect(lines).toEqual(['12', '4', 'host n1 cannot start some tasks']);
}, 300_000);

it('a job that fails by itself runs twice, and with --no-requeue once', async () => {
  const lines = await shell(`${SETUP}
    sbatch -Q --wait --wrap 'echo plain >>runs; exit 1' >/dev/null || echo $?
    mesozoo submit --no-requeue -- sh -c 'echo pinned >>runs
      echo "mesozoo: failed to execute other: No such file" >&2; exit 127' >/dev/null 2>&1 || true
    cat runs; mesozoo status >/dev/null`);
  expect(lines).toEqual(['1', 'plain', 'plain', 'pinned']);
}, 300_000);
