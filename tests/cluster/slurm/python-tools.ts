/** Tools that were made for Slurm: Snakemake, submitit and dask-jobqueue. */
import { join } from 'node:path';
import { ensureVirtualenv } from '../../support/python.ts';

/** Resolves with the directory of their programs. Rejects with what pip has said. */
export function ensurePythonTools(progress: (what: string) => void): Promise<string> {
  return ensureVirtualenv('slurm-tools', join(import.meta.dirname, 'requirements.txt'), progress);
}
