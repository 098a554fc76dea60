/** Installs packages with the real npm, as a user's project does. */
import { type ExecFileException, execFile } from 'node:child_process';
import { existsSync, rmSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { promisify } from 'node:util';

/**
 * The main package takes 10 s of cpu time to unpack, and the servers of other tests' hosts, with
 * their raised priority, can leave npm a twentieth of a core.
 */
const ATTEMPT_MS = 400_000;

/** Installs tarballs, given by absolute paths, into a project. It does not use the registry. */
export function installPackage(directory: string, ...tarballs: string[]): Promise<void> {
  const args = ['--prefix', directory, '--offline', '--omit=optional', ...tarballs];
  return install(args, join(directory, 'node_modules'), process.env);
}

/** Like `npm install --global`. It fetches the optional packages from the registry. */
export function installGlobalPackage(
  prefix: string,
  tarball: string,
  env: NodeJS.ProcessEnv,
): Promise<void> {
  const args = ['--global', '--prefix', prefix, '--prefer-offline', tarball];
  return install(args, join(prefix, 'lib/node_modules'), env);
}

/** Returns a `node_modules` with this `NAME@VERSION`, which is downloaded once for each clone. */
export async function ensureNpmPackage(spec: string): Promise<string> {
  const prefix = resolve(import.meta.dirname, '../../node_modules/.cache', basename(spec));
  const modules = join(prefix, 'node_modules');
  if (!existsSync(join(prefix, 'package-lock.json')))
    await install(['--prefix', prefix, '--ignore-scripts', spec], modules, process.env);
  return modules;
}

/**
 * An install that hangs starts over once; one that fails does not. It takes SIGKILL, because npm
 * answers SIGTERM by waiting for its current step.
 */
async function install(args: string[], modules: string, env: NodeJS.ProcessEnv): Promise<void> {
  const attempt = () =>
    promisify(execFile)('npm', ['install', '--no-audit', '--no-fund', ...args], {
      env,
      timeout: ATTEMPT_MS,
      killSignal: 'SIGKILL',
    });
  try {
    await attempt();
  } catch (error) {
    if (!(error as ExecFileException).killed) throw error;
    console.warn(`npm install did not end within ${ATTEMPT_MS} ms, and starts over`);
    rmSync(modules, { recursive: true, force: true });
    await attempt();
  }
}
