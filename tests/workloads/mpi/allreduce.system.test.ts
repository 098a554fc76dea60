import { expect, test } from 'vitest';
import { createSlurmShell } from '../../cluster/slurm/shell.ts';
import { ALLREDUCE_SOURCE } from './libraries.ts';

const shell = createSlurmShell({ cpusPerNode: 2 });

test("MPICH's ranks form one world across two agents", async () => {
  const lines = await shell(`mpicc.mpich '${ALLREDUCE_SOURCE}' -o allreduce
    srun -N2 -n4 ./allreduce`);
  expect(lines).toContain('4 ranks, sum 10');
}, 300_000);
