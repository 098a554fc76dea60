/** Provides the Docker engine, plug-ins and base images that the tests of docker-compose.yml need. */
import { execFile, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { parseEnv, promisify } from 'node:util';
import { which } from '#supervisor/core/programs.ts';
import { unpack } from './debian.ts';

export const BUSYBOX = '/bin/busybox';
const LOG_CHARACTERS_SHOWN = 2000;
const root = resolve(import.meta.dirname, '../..');
const run = promisify(execFile);

export function hasStaticBusybox(): boolean {
  return existsSync(BUSYBOX) && spawnSync('ldd', [BUSYBOX]).status !== 0;
}

/**
 * Starts an engine unless one is running, and provides what is missing of the plug-ins and images.
 * Sets this process' variables that select them. Resolves with a function that stops the engine, if
 * this call started it.
 */
export async function openDocker(): Promise<() => Promise<void>> {
  const close = (await isEngineRunning()) ? async () => undefined : await startEngine();
  try {
    const { stdout } = await run(join(import.meta.dirname, 'docker-images.sh'));
    Object.assign(process.env, parseEnv(stdout));
    return close;
  } catch (error) {
    await close();
    throw error;
  }
}

/** Provides `docker compose` without an engine, and sets this process' variables that select it. */
export async function providePlugins(): Promise<void> {
  const { stdout } = await run(join(import.meta.dirname, 'docker-images.sh'), ['plugins']);
  Object.assign(process.env, parseEnv(stdout));
}

/**
 * Resolves with the directory of `pass` and `docker-credential-pass`. It must stay off the PATH, where
 * every `docker login` would choose them by itself.
 */
export async function ensureCredentialHelper(): Promise<string> {
  const directory = join(root, 'node_modules/.cache/credential-helper');
  if (!existsSync(join(directory, 'usr/bin/pass')))
    await unpack(directory, 'golang-docker-credential-helpers', 'pass');
  return join(directory, 'usr/bin');
}

/** Also fills the build cache with the npm packages of infra/Dockerfile. */
export async function prepareImages(): Promise<void> {
  const close = await openDocker();
  const stage = ['--file=infra/Dockerfile', '--target=dependencies', '--output=type=cacheonly'];
  const build = ['buildx', 'build', '--quiet', '--build-arg=MESOZOO_NODE_IMAGE', ...stage, '.'];
  await run('docker', build, { cwd: root }).finally(close);
}

/** Returns the cause and the remedy if this process cannot use a Docker engine. */
export async function explainNoEngine(): Promise<string | undefined> {
  try {
    await run('docker', ['version']);
    return undefined;
  } catch (error) {
    const { code, stderr } = error as { code: unknown; stderr?: string };
    if (code === 'ENOENT') return 'there is no docker command. Install Docker 20.10 or later.';
    const remedy = /permission denied/i.test(stderr ?? '')
      ? 'this account may not use the engine. Have it added to the group "docker", and log in again.'
      : 'no engine answers. Start Docker, or correct DOCKER_HOST.';
    return `${remedy}\n${stderr ?? ''}`.trim();
  }
}

async function isEngineRunning(): Promise<boolean> {
  return (await explainNoEngine()) === undefined;
}

async function startEngine(): Promise<() => Promise<void>> {
  // In its own session, the engine survives Ctrl-C until the containers are removed. The kernel
  // stops it if this process exits first.
  const engine = spawn('setpriv', ['--pdeathsig=TERM', which('dockerd')!, '--log-level=warn'], {
    stdio: ['ignore', 'ignore', 'pipe'],
    detached: true,
  });
  const exited = once(engine, 'exit');
  let log = '';
  engine.stderr.on('data', (data) => {
    log = `${log}${data}`.slice(-LOG_CHARACTERS_SHOWN);
  });
  while (!(await isEngineRunning())) {
    if (engine.exitCode !== null) throw new Error(`dockerd did not start:\n${log}`);
    await pause(200);
  }
  return async () => {
    engine.kill('SIGTERM');
    await exited;
  };
}
