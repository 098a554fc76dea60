/** Third-party Slurm clients run unchanged. jobs.system.test.ts runs submitit. */
import { beforeAll, describe, expect, it } from 'vitest';
import { ensurePythonTools } from './python-tools.ts';
import { createSlurmShell } from './shell.ts';

const here = import.meta.dirname;
let bin: string;
beforeAll(async () => {
  bin = await ensurePythonTools();
}, 900_000);
const shell = createSlurmShell({ cpusPerNode: 8 });

// Concurrent, because the tools mostly sleep between polls.
describe.concurrent("with Slurm's commands,", { timeout: 300_000 }, () => {
  it('dask-jobqueue starts workers, computes, and releases them', async () => {
    const lines = await shell(`'${bin}/python' '${here}/with_dask.py'
      gone() { [ -z "$(squeue -h -n dask-worker)" ]; }; await gone`);
    expect(lines).toContain('sum 285');
  });

  it('Snakemake runs rules as jobs, and detects the failed one', async () => {
    const lines = await shell(`cp '${here}/Snakefile' .
      '${bin}/snakemake' --executor slurm --jobs 2 --keep-going --scheduler greedy \\
        --slurm-init-seconds-before-status-checks 2 --seconds-between-status-checks 1 || echo "ends with $?"
      cat good.txt`);
    expect(lines.join('\n')).toMatch(/SLURM status is: 'FAILED'/);
    expect(lines.join('\n')).toMatch(/Finished jobid: \d+ \(Rule: good\)/);
    expect(lines.slice(-2)).toEqual(['ends with 1', 'made by step 0']);
  });
});
