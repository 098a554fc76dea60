/**
 * Installs PyPI packages that only tests need into a virtualenv, which is reused until its
 * requirements change.
 */
import { execFile, spawnSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { installPackages } from './packages.ts';

const run = promisify(execFile);

/**
 * `requirements` is the path of a requirements file. Returns the virtualenv's bin directory.
 * Rejects with pip's output.
 */
export async function ensureVirtualenv(
  name: string,
  requirements: string,
  progress: (message: string) => void,
  pythonPath?: string,
): Promise<string> {
  const directory = resolve(import.meta.dirname, '../../node_modules/.cache', name);
  const [bin, installed] = [join(directory, 'bin'), join(directory, 'installed.txt')];
  const required = readFileSync(requirements, 'utf8');
  const isInstalled = existsSync(installed) && existsSync(join(bin, 'python'));
  if (isInstalled && readFileSync(installed, 'utf8') === required) return bin;
  if ((pythonPath ?? findPython()) === undefined)
    await installPackages(['python3-venv'], () => findPython() !== undefined, progress);
  const python = pythonPath ?? findPython();
  if (python === undefined) throw new Error('Install Python 3.11 or later with the venv module.');
  progress(`Installing ${requirements} from PyPI into ${directory}`);
  await run(python, ['-m', 'venv', '--clear', directory]);
  const install = ['-m', 'pip', 'install', '--quiet', '--no-compile', '-r', requirements];
  await run(join(bin, 'python'), install);
  writeFileSync(installed, required);
  return bin;
}

function findPython(): string | undefined {
  const check = 'import sys, ensurepip; sys.exit(sys.version_info < (3, 11))';
  return ['python3.11', 'python3', '/usr/bin/python3'].find(
    (python) => spawnSync(python, ['-c', check]).status === 0,
  );
}
