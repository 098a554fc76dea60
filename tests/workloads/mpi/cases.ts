/** What must hold on any two nodes with three cpus and two GPUs each. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ensureCondaProgram } from '../../support/conda.ts';
import { ALLREDUCE_SOURCE, ensurePypiLibraries } from './libraries.ts';

export const CLI_DIRECTORY = join(import.meta.dirname, '../../../cli');
export const SETUP = `export PATH="$PATH:${CLI_DIRECTORY}" OMPI_ALLOW_RUN_AS_ROOT=1 OMPI_ALLOW_RUN_AS_ROOT_CONFIRM=1`;
export const SUM = '4 ranks, sum 10';
export const BUILD_PMIX_CLIENT = `gcc ${import.meta.dirname}/pmix.c -I$(echo /usr/lib/*/pmix2/include) -lpmix -o pmix`;

/**
 * `shell` runs a bash script with Slurm's commands, asserts exit code 0, and returns the lines of
 * both streams.
 */
export function defineMpiTests(
  shell: (script: string) => Promise<string[]>,
  mpich: 'mpich4' | 'mpich5',
): void {
  let directory: string;
  let intel: string;
  let mpich5: string;
  let openmpi5: string;
  const run = (library: string, script: string) =>
    shell(`${SETUP}; cd ${directory}/${library}
      ${library === 'intel' ? `export I_MPI_ROOT=${intel} PATH=${intel}/bin:$PATH LD_LIBRARY_PATH=${intel}/lib FI_PROVIDER_PATH=${intel}/lib/libfabric` : ''}
      ${library === 'mpich5' ? `export PATH=${mpich5}/bin:$PATH LD_LIBRARY_PATH=${mpich5}/lib` : ''}
      ${library === 'openmpi5' ? `export PATH=${openmpi5}/bin:$PATH` : ''}
      ${script}`);

  beforeAll(async () => {
    ({ intel, mpich5 } = await ensurePypiLibraries());
    openmpi5 = dirname(dirname(await ensureCondaProgram('mpirun')));
    directory = mkdtempSync(join(tmpdir(), 'mesozoo-mpi-'));
    // Intel MPI and MPICH 5 have MPICH 4's ABI, so they need no headers of their own.
    await shell(`cd ${directory}; mkdir mpich4 mpich5 intel openmpi openmpi5
      cp ${ALLREDUCE_SOURCE} ${import.meta.dirname}/*.c .
      for name in allreduce fail; do
        mpicc.mpich -c $name.c; mpicc.mpich $name.o -o mpich4/$name
        gcc $name.o ${mpich5}/lib/libmpi.so.12 -o mpich5/$name
        gcc $name.o ${intel}/lib/libmpi.so.12 -o intel/$name
        mpicc.openmpi $name.c -o openmpi/$name
        gcc $name.c -I${openmpi5}/include -L${openmpi5}/lib -Wl,-rpath,${openmpi5}/lib -lmpi -o openmpi5/$name
      done
      gcc pmi2.c -lpmi2 -o pmi2; ${BUILD_PMIX_CLIENT}`);
  }, 900_000);
  afterAll(() => rmSync(directory, { recursive: true }));

  describe.each([
    [mpich, 'srun -N2 -n4'],
    ['intel', 'srun --mpi=pmi2 -N2 -n4 -m cyclic'],
    ['intel', 'mesozoo submit --nodes 2 --tasks-per-node 2 --'],
    ['openmpi', 'srun --mpi=pmix -N2 -n4'],
    ['openmpi5', 'srun --mpi=pmix_v5 -N2 -n4 -m cyclic'],
    ['openmpi5', 'mesozoo submit --nodes 2 --tasks-per-node 2 --'],
  ])('%s under %s', (library, launcher) => {
    test('forms one world, and exits with 0', async () => {
      expect(await run(library, `${launcher} ./allreduce`)).toContain(SUM);
    });

    test.each([
      ['abort', 7],
      ['kill', 137],
      ['exit', 1],
    ])('ends all ranks after %s, with %i', async (how, code) => {
      const lines = await run(library, `${launcher} ./fail ${how} || echo code $?`);
      expect(lines.join('\n')).toMatch(
        new RegExp(`task 3 .*killing all tasks.*code ${code}$`, 's'),
      );
    });
  });

  test.each([
    ['openmpi', 'srun -N2 -n4 env'],
    ['openmpi', 'mesozoo submit --mpi --nodes 2 --tasks-per-node 2 -- env'],
    ['openmpi5', 'srun --mpi=pmi2 -N2 -n4'],
    // With Debian's libpmix 4, and without data in the fence.
    [
      'openmpi5',
      'PATH=${PATH#*:} SLURM_MPI_TYPE=pmix OMPI_MCA_pmix_base_collect_data=0 srun -N2 -n4',
    ],
    [mpich, 'srun --mpi=pmix -N2 -n4'],
  ])('%s forms one world under %s', async (library, launcher) => {
    expect(await run(library, `${launcher} ./allreduce`)).toContain(SUM);
  });

  test("Open MPI 5's error messages reach srun, and killed ranks leave no shared memory", async () => {
    const lines = await run(
      'openmpi5',
      `mkdir shm; export OMPI_MCA_btl_sm_backing_directory=$PWD/shm
      ! srun -N1 -n3 ./fail abort; echo left: $(ls shm)`,
    );
    expect(lines.join('\n')).toMatch(/MPI_ABORT was invoked.*left:$/s);
  });

  test('a crash of the PMIx server ends only its step', async () => {
    const lines = await run(
      'openmpi5',
      `echo './allreduce; [ $SLURM_PROCID = 0 ] || kill -SEGV $(basename $MESOZOO_SLURM_JOB/pmix-* | cut -d- -f2); sleep 600' >crash
      sbatch -QW -N2 -n2 -o out --wrap 'srun sh crash; echo $?; srun ./allreduce'; cat out`,
    );
    expect(lines.join('\n')).toMatch(/needs PMIx: .* ended with SIGSEGV.*\n1\n2 ranks, sum 3$/s);
  });

  test('PMIx serves fences of some ranks, and data on request', async () => {
    const lines = await run('', 'srun -N2 -n4 ./pmix 2>/dev/null | sort');
    expect(lines).toEqual(['0 4 9', '1 9 4', '2 0 1', '3 1 0']);
  });

  test('a gang from the API forms one world without any variable of its submitter', async () => {
    const lines = await run(
      'openmpi',
      `echo 'tasks: [{name: a, argv: [env, ./allreduce], gang: {ranks: 4, perAgent: 2, mpi: true}}]' >job.yaml
      number=$(mesozoo submit -d --export NONE -f job.yaml | cut -d' ' -f1); mesozoo logs -f $number`,
    );
    expect(lines).toContain(SUM);
  });

  test.each([
    [mpich, mpich === 'mpich4' ? 'mpirun.mpich' : 'mpirun'],
    ['intel', 'mpirun -genvnone'],
    ['openmpi', 'mpirun.openmpi --bind-to none'],
  ])("%s's mpirun uses both nodes, each with its own GPU", async (library, mpirun) => {
    // Another job holds GPU 0 of one node, so that the two nodes differ.
    const lines = await run(
      library,
      `other=$(mesozoo submit -d --cpus 0.1 --mem 64 --gpus 1 -- 'touch held; sleep 600' 2>/dev/null)
      until [ -e held ]; do sleep 0.2; done
      echo 'echo $WORD $CUDA_VISIBLE_DEVICES' >show
      sbatch -QW -N2 -n4 --gres=gpu:1 -o out --wrap '${mpirun} ./allreduce && WORD=gpu ${mpirun} sh show | sort' || true
      scancel $other; cat out`,
    );
    expect(lines).toEqual([SUM, 'gpu 0', 'gpu 0', 'gpu 1', 'gpu 1']);
  });

  test.each([
    [mpich, '-- env', /submit this gang with --mpi.*failed$/s],
    [mpich, '--mpi -- env', /^2 ranks, sum 3$/m],
    [mpich, '--no-mpi --', /^1 ranks, sum 1\n1 ranks, sum 1$/m],
    ['openmpi', '-- env', /submit this gang with --mpi.*failed$/s],
    ['openmpi5', '-- env', /PMIx_Init failed.*mpirun.*failed$/s],
    ['openmpi5', '--no-mpi --', /^1 ranks, sum 1\n1 ranks, sum 1$/m],
    [
      'openmpi5',
      // Over TCP, Open MPI warns if it cannot pair all of the host's network interfaces.
      '-- mpirun --oversubscribe --bind-to none --mca btl self,sm -n 2',
      /^2 ranks, sum 3\n2 ranks, sum 3$/m,
    ],
  ])('a gang runs ranks alone only on request: %s %s', async (library, words, expected) => {
    const lines = await run(
      library,
      `mesozoo submit --nodes 2 ${words} ./allreduce || echo failed`,
    );
    expect(lines.join('\n')).toMatch(expected);
  });

  test('each rank of a gang keeps its number and its GPU', async () => {
    const lines = await run(
      '',
      `mesozoo submit --tasks-per-node 2 --gpus 1 --mpi -- 'echo $PMI_RANK=$MESOZOO_RANK; echo gpu$CUDA_VISIBLE_DEVICES' 2>/dev/null | sort`,
    );
    expect(lines).toEqual(['0=0', '1=1', 'gpu0', 'gpu1']);
  });

  test('an abort also ends ranks that a script has started, and the job goes on', async () => {
    const lines = await run(
      'intel',
      `sbatch -QW -N2 -n4 -o out --wrap 'srun flock -s lock ./fail abort 2>/dev/null; echo $?; flock -w 60 lock srun ./allreduce'; cat out`,
    );
    expect(lines).toEqual(['7', SUM]);
  });

  test("Slurm's libpmi2 exchanges keys and node attributes", async () => {
    expect(await run('', 'srun --mpi=pmi2 -N2 -n4 ./pmi2 2>/dev/null | sort')).toEqual(
      [0, 1, 2, 3].map(
        (rank) => `${rank} from=${(rank + 1) % 4} from=${rank & 2} (vector,(0,2,2))`,
      ),
    );
  });
}
