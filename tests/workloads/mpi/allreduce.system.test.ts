/** The short form of cases.ts: Debian's MPICH and Open MPI 4, on two agents of one host. */
import { expect, test } from 'vitest';
import { createSlurmShell } from '../../cluster/slurm/shell.ts';
import { BUILD_PMIX_CLIENT, SETUP, SUM } from './cases.ts';
import { ALLREDUCE_SOURCE } from './libraries.ts';

const shell = createSlurmShell({ cpusPerNode: 2 });
const buildWith = (library: string) =>
  `${SETUP}; mpicc.${library} '${ALLREDUCE_SOURCE}' -o allreduce`;

test("MPICH's ranks form one world across two agents, also in a terminal", async () => {
  const lines = await shell(`${buildWith('mpich')}; srun -N2 -n4 ./allreduce
    python3 -c 'import pty; pty.spawn(["srun", "--pty", "-N2", "-n4", "./allreduce"])'`);
  expect(lines.filter((line) => line.includes(SUM))).toHaveLength(2);
}, 300_000);

test("Open MPI's ranks form one world under srun and in a job file, and otherwise fail", async () => {
  const lines = await shell(`${buildWith('openmpi')}
    srun --mpi=pmix -N2 -n4 ./allreduce
    job() { echo "tasks: [{name: a, command: env ./allreduce >>out 2>&1, gang: {ranks: 4, perAgent: 2$1}}]" >job.yaml; }
    job ', mpi: true'; mesozoo submit -f job.yaml >/dev/null; cat out
    job; ! mesozoo submit -f job.yaml >/dev/null; grep -om1 'submit this gang with --mpi' out`);
  expect(lines.filter((line) => /ranks|gang/.test(line))).toEqual([
    SUM,
    SUM,
    'submit this gang with --mpi',
  ]);
}, 300_000);

test('PMIx serves fences of some ranks, and data on request', async () => {
  const lines = await shell(`${BUILD_PMIX_CLIENT}; srun -N2 -n4 ./pmix 2>/dev/null | sort`);
  expect(lines).toEqual(['0 4 9', '1 9 4', '2 0 1', '3 1 0']);
}, 300_000);

test('without a usable libpmix, only what needs it fails, and names mpirun', async () => {
  const lines = await shell(`${BUILD_PMIX_CLIENT}; mkdir broken; touch broken/libpmix.so.2
    cat >job <<'END'
#!/bin/sh
export LD_LIBRARY_PATH=$PWD/broken
srun --mpi=list | grep -c pmix
srun --mpi=pmix touch started; echo $?
srun env -u LD_LIBRARY_PATH ./pmix; echo $?
srun true; echo $?
END
    sbatch -QW -N2 -n2 -o out job; cat out; test ! -e started`);
  expect(lines).toEqual([
    '0',
    ...[expect.stringMatching(/--mpi=pmix: node .*libpmix cannot be loaded.*mpirun/), '1'],
    ...[expect.stringMatching(/needs PMIx: libpmix cannot be loaded.*mpirun/), '1'],
    '0',
  ]);
}, 300_000);
