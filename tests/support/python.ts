/**
 * Installs PyPI packages that only tests need into a virtualenv, which is reused until its
 * requirements change.
 */
import { execFile, spawnSync } from 'node:child_process';
import { existsSync, globSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';

const run = promisify(execFile);

/**
 * `requirements` is the path of a requirements file. Returns the virtualenv's bin directory.
 * Rejects with pip's output.
 */
export async function ensureVirtualenv(
  name: string,
  requirements: string,
  pythonPath?: string,
): Promise<string> {
  const directory = resolve(import.meta.dirname, '../../node_modules/.cache', name);
  const [bin, installed] = [join(directory, 'bin'), join(directory, 'installed.txt')];
  const required = readFileSync(requirements, 'utf8');
  const isInstalled = existsSync(installed) && existsSync(join(bin, 'python'));
  if (isInstalled && readFileSync(installed, 'utf8') === required) return bin;
  const python = pythonPath ?? findPython();
  if (python === undefined) throw new Error('Install Python 3.15 or later with the venv module.');
  await run(python, ['-m', 'venv', '--clear', directory]);
  const install = ['-m', 'pip', 'install', '--quiet', '--no-compile', '-r', requirements];
  await run(join(bin, 'python'), install);
  writeFileSync(installed, required);
  return bin;
}

/** Returns the bin directory of a virtualenv with what the Python module needs. */
export function ensurePythonModule(): Promise<string> {
  const requirements = resolve(import.meta.dirname, '../../examples/python/requirements.txt');
  return ensureVirtualenv('python-module', requirements);
}

const NOTEBOOK_REQUIREMENTS = resolve(import.meta.dirname, '../python/requirements.txt');

/**
 * Returns the bin directory of a virtualenv with Jupyter and the type checkers, and a directory
 * with their wheels, for hosts that cannot reach PyPI.
 */
export async function ensureNotebookPackages(): Promise<{ bin: string; wheels: string }> {
  const bin = await ensureVirtualenv('python-notebook', NOTEBOOK_REQUIREMENTS);
  const wheels = join(bin, '../wheels');
  if (!existsSync(wheels)) {
    const download = ['download', '--quiet', '--no-deps', '-r', NOTEBOOK_REQUIREMENTS];
    await run(join(bin, 'python'), ['-m', 'pip', ...download, '--dest', `${wheels}.part`]);
    renameSync(`${wheels}.part`, wheels);
  }
  return { bin, wheels };
}

/** Returns the bin directory of a virtualenv with what the table of Python scripts imports. */
export function ensureDifferentialPackages(): Promise<string> {
  const requirements = resolve(import.meta.dirname, '../python/differential-requirements.txt');
  return ensureVirtualenv('python-differential', requirements);
}

/** Returns a directory for `PYTHONPATH` with the packages that examples/stack needs. */
export async function ensureStackPackages(): Promise<string> {
  const requirements = resolve(import.meta.dirname, '../../examples/stack/requirements.txt');
  const bin = await ensureVirtualenv('stack', requirements, '/usr/bin/python3');
  const packages = globSync(join(bin, '../lib/python3*/site-packages'))[0]!;
  // The services' account cannot write bytecode, and compiling takes two thirds of each start.
  await run(join(bin, 'python'), ['-m', 'compileall', '-q', packages]);
  return packages;
}

/** pymesos needs http-parser, which does not compile with Python later than 3.10. */
export function findPython310(): string | undefined {
  const pyenv = process.env.PYENV_ROOT ?? join(userInfo().homedir, '.pyenv');
  return [...globSync(`${pyenv}/versions/3.10.*/bin/python`), 'python3.10'].find((python) =>
    spawnSync(python, ['--version'], { encoding: 'utf8' }).stdout?.startsWith('Python 3.10.'),
  );
}

/** Returns its real path: a link may lie in /usr/local/bin, which a test's hosts do not share. */
export function findPython314(): string | undefined {
  const code = 'import os, sys; print(os.path.realpath(sys.executable), end="")';
  return spawnSync('python3.14', ['-c', code], { encoding: 'utf8' }).stdout || undefined;
}

/** Returns the real path of Python 3.15 or later with the venv module. */
export function findPython(): string | undefined {
  const check = `import ensurepip, os, sys
if sys.version_info >= (3, 15): print(os.path.realpath(sys.executable), end="")`;
  return ['python3', 'python3.15']
    .map((python) => spawnSync(python, ['-c', check], { encoding: 'utf8' }).stdout)
    .find(Boolean);
}

export function hasPip(): boolean {
  return spawnSync('python3', ['-c', 'import pip']).status === 0;
}
