/** Clients of Mesos from their registries, pinned by the files beside this one. Each function resolves with a directory. */
import { execFile, spawnSync } from 'node:child_process';
import { cpSync, existsSync, globSync, readFileSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { ensureVirtualenv } from '../../support/python.ts';

type Progress = (what: string) => void;

const here = import.meta.dirname;
const versionOf = (program: string, word: string) =>
  spawnSync(program, [word], { encoding: 'utf8' }).stdout ?? '';

const go = ['go', '/usr/local/go/bin/go'].find(
  (go) => Number(/go1\.(\d+)/.exec(versionOf(go, 'version'))?.[1]) >= 24,
);
const pyenv = process.env.PYENV_ROOT ?? join(userInfo().homedir, '.pyenv');
/** pymesos needs http-parser, which no later Python compiles. */
const python = [...globSync(`${pyenv}/versions/3.10.*/bin/python`), 'python3.10'].find((python) =>
  versionOf(python, '--version').startsWith('Python 3.10.'),
);

/** Why tests are skipped here; undefined where they are not. */
export const goMissing = go ? undefined : 'the tests of mesos-go need Go 1.24 or later';
export const pythonMissing = python ? undefined : 'the tests of pymesos need Python 3.10';

/** In which `node_modules` lies. They stay out of our own lock file: what they depend on is ten years old. */
export function ensureNpmClients(progress: Progress): Promise<string> {
  return ensureBuilt(
    'npm',
    'package-lock.json',
    ['npm', 'ci', '--ignore-scripts', '--no-audit', '--no-fund'],
    progress,
  );
}

/** Of `msh`, `example-scheduler` and `example-executor`. */
export function ensureMesosGo(progress: Progress): Promise<string> {
  const quickly = ['-buildvcs=false', '-gcflags=all=-N -l -dwarf=false', '-ldflags=-s -w'];
  return ensureBuilt('go', 'go.mod', [go!, 'build', ...quickly, '-o', './', 'tool'], progress);
}

/** Of a `python` that has it. */
export function ensurePymesos(progress: Progress): Promise<string> {
  return ensureVirtualenv('pymesos', join(here, 'requirements.txt'), progress, python);
}

/** Runs the command in a copy of the directory `name`, unless that was done for the same `pins`. */
async function ensureBuilt(
  name: string,
  pins: string,
  [program, ...args]: string[],
  progress: Progress,
): Promise<string> {
  const directory = resolve(here, '../../../node_modules/.cache', `mesos-${name}`);
  const [wanted, built] = [
    readFileSync(join(here, name, pins), 'utf8'),
    join(directory, 'built.txt'),
  ];
  if (existsSync(built) && readFileSync(built, 'utf8') === wanted) return directory;
  progress(`Installing clients of Mesos with ${name} into ${directory}`);
  cpSync(join(here, name), directory, { recursive: true });
  await promisify(execFile)(program!, args, { cwd: directory });
  writeFileSync(built, wanted);
  return directory;
}
