/** Finds the modules that commands need: for the shared chunk, and for the check of the sources. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ImportGraph } from './import-graph.ts';

const toId = (source: string) => join(import.meta.dirname, '../..', source);

const MAIN = toId('cli/main.ts');
const SLURM = toId('cli/commands/slurm.ts');
/** With `import()`, these files load only commands, and what the option `--data` needs. */
export const COMMAND_TABLES = [MAIN, toId('cli/program.ts'), SLURM];
/** What each frequent command loads from those tables, by its name in bundle-loader.cjs. */
const FREQUENT_COMMANDS = new Map<string, string[]>([
  ['--version', []],
  ...['ps', 'submit', 'logs', 'wait', 'kill', 'explain'].map((name): [string, string[]] => [
    name,
    [toId(`cli/commands/tasks/${name}.ts`)],
  ]),
  ...['squeue', 'sbatch', 'srun', 'sacct', 'scancel', 'scontrol', 'sinfo'].map(
    (name): [string, string[]] => [`slurm.${name}`, [SLURM, toId(`cli/slurm/commands/${name}.ts`)]],
  ),
]);

/** Returns what `ps` imports. Nearly every command needs that, to connect and to print. */
export function findSharedModules(graph: ImportGraph): Set<string> {
  const roots = [MAIN, ...FREQUENT_COMMANDS.get('ps')!];
  const shared = graph.findReachable(roots, ({ eager }) => eager.filter((id) => !isOnDemand(id)));
  for (const id of roots) shared.delete(id);
  return shared;
}

/** Signatures, and modules that build their schemas when they are evaluated. */
function isOnDemand(id: string): boolean {
  if (id.includes('/node_modules/')) return /\/(nkeys\.js|tweetnacl)\//.test(id);
  return id.endsWith('.ts') && readFileSync(id, 'utf8').includes("import { z } from 'zod'");
}

/** Returns, for each frequent command, every module that it can load with any arguments. */
export function findCommandModules(graph: ImportGraph): [command: string, ids: Set<string>][] {
  return [...FREQUENT_COMMANDS].map(([command, roots]) => [
    command,
    graph.findReachable([MAIN, ...roots], ({ eager, dynamic }, importer) =>
      COMMAND_TABLES.includes(importer) ? eager : [...eager, ...dynamic],
    ),
  ]);
}
