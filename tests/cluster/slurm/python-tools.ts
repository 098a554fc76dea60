/** Third-party Slurm clients: Snakemake, submitit and dask-jobqueue. */
import { join } from 'node:path';
import { ensureVirtualenv } from '../../support/python.ts';

/** Returns the virtualenv's bin directory. Rejects with pip's output. */
export function ensurePythonTools(): Promise<string> {
  return ensureVirtualenv('slurm-tools', join(import.meta.dirname, 'requirements.txt'));
}

/** Like `ensurePythonTools`. submitit alone is small enough for the system tier. */
export function ensureSubmitit(): Promise<string> {
  return ensureVirtualenv('submitit', join(import.meta.dirname, 'requirements-submitit.txt'));
}
