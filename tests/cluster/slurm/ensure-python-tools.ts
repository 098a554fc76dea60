/** A set-up step of `npm test`: installs the tools that are tested against Slurm's commands. */
import { ensurePythonTools } from './python-tools.ts';

await ensurePythonTools((message) => console.log(`${message} …`));
console.log('Snakemake, submitit and dask-jobqueue');
