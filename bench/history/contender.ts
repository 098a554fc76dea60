/** What the benchmark needs of each system, and the one job that each really runs. */
import { statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { CommandCost } from '../tasks/contenders/run-command.ts';

export interface Contender {
  /** The size of one copy of the jobs on disk, with their indexes. */
  readonly bytes: number;
  /** Runs one of the system's commands, such as `sacct`. Rejects if that fails. */
  run(...argv: string[]): Promise<CommandCost>;
  listServerPids(): number[];
  stop(): Promise<unknown>;
}

/** Writes a batch script, and returns the command that runs it to its end. */
export function prepareRealJob(directory: string): string[] {
  const script = join(directory, 'job.sh');
  writeFileSync(script, '#!/bin/sh\n#SBATCH --time 60 --mem 100\necho "$1"\n');
  return ['sbatch', '--wait', '--chdir', directory, script, 'input'];
}

export function sumFileBytes(files: readonly string[]): number {
  return files.reduce((sum, file) => sum + statSync(file).size, 0);
}
