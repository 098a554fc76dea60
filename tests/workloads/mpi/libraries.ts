/** The MPI example, and the MPI libraries that come from PyPI. */
import { dirname, join } from 'node:path';
import { ensureVirtualenv } from '../../support/python.ts';

export const ALLREDUCE_SOURCE = join(import.meta.dirname, '../../../examples/mpi/allreduce.c');

/** Returns the prefixes of Intel MPI and MPICH 5. */
export async function ensurePypiLibraries(): Promise<Record<'intel' | 'mpich5', string>> {
  const install = async (name: string, requirements: string) =>
    dirname(await ensureVirtualenv(name, join(import.meta.dirname, requirements)));
  return {
    intel: await install('intel-mpi', 'requirements.txt'),
    mpich5: await install('mpich', 'requirements-mpich.txt'),
  };
}
