/**
 * Installs third-party Mesos clients at the versions pinned in this directory. Each `ensure…`
 * function resolves with a directory.
 */
import { execFile } from 'node:child_process';
import { cpSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { FAST_GO_BUILD_FLAGS, findGo } from '../../support/go.ts';
import { ensureVirtualenv, findPython310 } from '../../support/python.ts';

const here = import.meta.dirname;

/**
 * Resolves with the parent of `node_modules`. These clients have their own lock file, because their
 * dependencies are ten years old.
 */
export function ensureNpmClients(): Promise<string> {
  return ensureBuilt('npm', 'package-lock.json', [
    'npm',
    'ci',
    '--ignore-scripts',
    '--no-audit',
    '--no-fund',
  ]);
}

/** Resolves with the directory of `msh`, `example-scheduler` and `example-executor`. */
export function ensureMesosGo(): Promise<string> {
  return ensureBuilt('go', 'go.mod', [
    findGo()!,
    'build',
    ...FAST_GO_BUILD_FLAGS,
    '-o',
    './',
    'tool',
  ]);
}

/** Resolves with the directory of a `python` that has pymesos installed. */
export function ensurePymesos(): Promise<string> {
  return ensureVirtualenv('pymesos', join(here, 'requirements.txt'), findPython310());
}

/**
 * Runs the command in a copy of the directory `name`, unless the lock file `pins` is unchanged
 * since the last build.
 */
async function ensureBuilt(
  name: string,
  pins: string,
  [program, ...args]: string[],
): Promise<string> {
  const directory = resolve(here, '../../../node_modules/.cache', `mesos-${name}`);
  const [pinned, built] = [
    readFileSync(join(here, name, pins), 'utf8'),
    join(directory, 'built.txt'),
  ];
  if (existsSync(built) && readFileSync(built, 'utf8') === pinned) return directory;
  cpSync(join(here, name), directory, { recursive: true });
  await promisify(execFile)(program!, args, { cwd: directory });
  writeFileSync(built, pinned);
  return directory;
}
