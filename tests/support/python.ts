/** What only tests need, from PyPI, in a virtualenv that is kept as long as its requirements stay the same. */
import { execFile, spawnSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { installPackages } from './packages.ts';

const run = promisify(execFile);

/** `requirements`: the path of such a file. Resolves with the directory of its programs; rejects with what pip has said. */
export async function ensureVirtualenv(
  name: string,
  requirements: string,
  progress: (what: string) => void,
  givenPython?: string,
): Promise<string> {
  const directory = resolve(import.meta.dirname, '../../node_modules/.cache', name);
  const [bin, installed] = [join(directory, 'bin'), join(directory, 'installed.txt')];
  const wanted = readFileSync(requirements, 'utf8');
  const isThere = existsSync(installed) && existsSync(join(bin, 'python'));
  if (isThere && readFileSync(installed, 'utf8') === wanted) return bin;
  if ((givenPython ?? findPython()) === undefined)
    await installPackages(['python3-venv'], () => findPython() !== undefined, progress);
  const python = givenPython ?? findPython();
  if (python === undefined) throw new Error('Install Python 3.11 or later, with its module venv.');
  progress(`Installing ${requirements} from PyPI into ${directory}`);
  await run(python, ['-m', 'venv', '--clear', directory]);
  const install = ['-m', 'pip', 'install', '--quiet', '--no-compile', '-r', requirements];
  await run(join(bin, 'python'), install);
  writeFileSync(installed, wanted);
  return bin;
}

function findPython(): string | undefined {
  const check = 'import sys, ensurepip; sys.exit(sys.version_info < (3, 11))';
  return ['python3.11', 'python3', '/usr/bin/python3'].find(
    (python) => spawnSync(python, ['-c', check]).status === 0,
  );
}
