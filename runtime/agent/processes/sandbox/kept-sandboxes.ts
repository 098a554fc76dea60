/** Which sandboxes lie in a directory, and how much of the disk they take. */
import { lstatSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { runProgram } from '../wrapper/launcher.ts';

/** The oldest first. */
export function listSandboxes(root: string): readonly string[] {
  const madeAtMs = (name: string) =>
    lstatSync(join(root, name), { throwIfNoEntry: false })?.mtimeMs ?? 0;
  return readdirSync(root)
    .filter((name) => !name.startsWith('.'))
    .map((name) => ({ name, atMs: madeAtMs(name) }))
    .sort((a, b) => a.atMs - b.atMs)
    .map(({ name }) => name);
}

/** By du(1), since a task may have left a million files. It tells what it could read, also where it fails. */
export function measureSandboxes(
  root: string,
  names: readonly string[],
  measured: (bytes: ReadonlyMap<string, number>) => void,
): void {
  const tell = (output: string) => {
    const lines = [...output.matchAll(/^(\d+)\s+(.+)$/gm)];
    measured(new Map(lines.map(([, kibibytes, name]) => [name!, Number(kibibytes) * 1024])));
  };
  void runProgram(['du', '-skx', '--', ...names], { directory: root }).then(({ output }) =>
    tell(output),
  );
}
