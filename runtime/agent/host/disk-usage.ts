/** Lists the sandboxes in a directory and measures their disk usage. */
import { lstatSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { runProgram } from '../wrapper/launcher.ts';

/** Returns the names, oldest first. */
export function listSandboxes(root: string): readonly string[] {
  const getModifiedAtMs = (name: string) =>
    lstatSync(join(root, name), { throwIfNoEntry: false })?.mtimeMs ?? 0;
  return readdirSync(root)
    .filter((name) => !name.startsWith('.'))
    .map((name) => ({ name, atMs: getModifiedAtMs(name) }))
    .sort((a, b) => a.atMs - b.atMs)
    .map(({ name }) => name);
}

/**
 * Uses du(1), because a task may have left a million files. Reports partial results if du fails.
 */
export function measureSandboxes(
  root: string,
  names: readonly string[],
  measured: (bytes: ReadonlyMap<string, number>) => void,
): void {
  const report = (output: string) => {
    const lines = [...output.matchAll(/^(\d+)\s+(.+)$/gm)];
    measured(new Map(lines.map(([, kibibytes, name]) => [name!, Number(kibibytes) * 1024])));
  };
  void runProgram(['du', '-skx', '--', ...names], { directory: root }).then(({ output }) =>
    report(output),
  );
}
