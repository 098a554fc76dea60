/**
 * Installs third-party Mesos clients at the versions pinned in this directory. Each `ensure…`
 * function resolves with a directory.
 */
import { execFile, spawnSync } from 'node:child_process';
import { cpSync, existsSync, globSync, readFileSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { FAST_GO_BUILD_FLAGS } from '../../support/go.ts';
import { ensureVirtualenv } from '../../support/python.ts';

type Progress = (message: string) => void;

const here = import.meta.dirname;
const readVersion = (program: string, flag: string) =>
  spawnSync(program, [flag], { encoding: 'utf8' }).stdout ?? '';

const go = ['go', '/usr/local/go/bin/go'].find(
  (go) => Number(/go1\.(\d+)/.exec(readVersion(go, 'version'))?.[1]) >= 24,
);
const pyenv = process.env.PYENV_ROOT ?? join(userInfo().homedir, '.pyenv');
/** pymesos needs http-parser, which does not compile with Python later than 3.10. */
const python = [...globSync(`${pyenv}/versions/3.10.*/bin/python`), 'python3.10'].find((python) =>
  readVersion(python, '--version').startsWith('Python 3.10.'),
);

/** The reason for skipping a client's tests, or undefined if they can run. */
export const goMissing = go ? undefined : 'the tests of mesos-go need Go 1.24 or later';
export const pythonMissing = python ? undefined : 'the tests of pymesos need Python 3.10';

/**
 * Resolves with the parent of `node_modules`. These clients have their own lock file, because their
 * dependencies are ten years old.
 */
export function ensureNpmClients(progress: Progress): Promise<string> {
  return ensureBuilt(
    'npm',
    'package-lock.json',
    ['npm', 'ci', '--ignore-scripts', '--no-audit', '--no-fund'],
    progress,
  );
}

/** Resolves with the directory of `msh`, `example-scheduler` and `example-executor`. */
export function ensureMesosGo(progress: Progress): Promise<string> {
  return ensureBuilt(
    'go',
    'go.mod',
    [go!, 'build', ...FAST_GO_BUILD_FLAGS, '-o', './', 'tool'],
    progress,
  );
}

/** Resolves with the directory of a `python` that has pymesos installed. */
export function ensurePymesos(progress: Progress): Promise<string> {
  return ensureVirtualenv('pymesos', join(here, 'requirements.txt'), progress, python);
}

/**
 * Runs the command in a copy of the directory `name`, unless the lock file `pins` is unchanged
 * since the last build.
 */
async function ensureBuilt(
  name: string,
  pins: string,
  [program, ...args]: string[],
  progress: Progress,
): Promise<string> {
  const directory = resolve(here, '../../../node_modules/.cache', `mesos-${name}`);
  const [pinned, built] = [
    readFileSync(join(here, name, pins), 'utf8'),
    join(directory, 'built.txt'),
  ];
  if (existsSync(built) && readFileSync(built, 'utf8') === pinned) return directory;
  progress(`Installing Mesos clients with ${name} into ${directory}`);
  cpSync(join(here, name), directory, { recursive: true });
  await promisify(execFile)(program!, args, { cwd: directory });
  writeFileSync(built, pinned);
  return directory;
}
