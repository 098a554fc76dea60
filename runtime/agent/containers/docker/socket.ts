/** Chooses the socket of the agent's engine. */
import { createHash } from 'node:crypto';
import { accessSync, constants, existsSync, globSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { anyText, parseChecked, record } from '#protocol/core/checks.ts';
import { getHomeDirectory } from '#runtime/auth/current-account.ts';
import { succeeds, tryRead, tryReadText } from '#runtime/basics/try-read.ts';
import { decodeText } from '#runtime/basics/user-text.ts';
import { replaceFileSync } from '#runtime/storage/blocking-files.ts';
import { CLOSED_VOLUMES } from '../../host/closed-volumes.ts';

const SYSTEM_SOCKET = '/var/run/docker.sock';
const TRACES_OF_CONTAINERS = ['sandboxes/*/container/started', `volumes/${CLOSED_VOLUMES}/*`];
const clientConfig = record({ currentContext: anyText });
const contextMetadata = record({ Endpoints: record({ docker: record({ Host: anyText }) }) });

/**
 * `data` is the agent's directory, and `written` its option. Only that and DOCKER_HOST take an agent
 * away from an engine that it has used: another one has neither its containers nor the uids of its
 * volumes, and a start at boot has other variables.
 */
export function chooseEngineSocket(
  data: string,
  written: string | undefined,
  env: NodeJS.ProcessEnv,
): string {
  const file = join(data, 'engine-socket');
  const previous = tryReadText(file) || SYSTEM_SOCKET;
  const named = written ?? toPath(env.DOCKER_HOST);
  const socket = named ?? findContextSocket(env) ?? findRootlessSocket(env) ?? SYSTEM_SOCKET;
  if (socket === previous || socket === 'off') return socket;
  if (!named && hasRunContainers(data)) return previous;
  remember(file, socket);
  return socket;
}

function hasRunContainers(data: string): boolean {
  return globSync(TRACES_OF_CONTAINERS, { cwd: data }).length > 0;
}

function remember(file: string, socket: string): void {
  // An agent must start on a full disk.
  succeeds(() => replaceFileSync(file, socket));
}

function toPath(url = ''): string | undefined {
  return /^unix:\/\/(\/.+)/.exec(url)?.[1];
}

function findContextSocket(env: NodeJS.ProcessEnv): string | undefined {
  const directory = env.DOCKER_CONFIG || join(getHomeDirectory(), '.docker');
  if (!isOwn(directory)) return undefined;
  const read = (path: string) =>
    tryRead(() => decodeText(readFileSync(join(directory, path)), path)) ?? '';
  const name =
    env.DOCKER_CONTEXT || parseChecked(read('config.json'), clientConfig)?.currentContext;
  if (!name) return undefined;
  const id = createHash('sha256').update(name).digest('hex');
  const metadata = parseChecked(read(`contexts/meta/${id}/meta.json`), contextMetadata);
  return toPath(metadata?.Endpoints.docker.Host);
}

function findRootlessSocket({ XDG_RUNTIME_DIR }: NodeJS.ProcessEnv): string | undefined {
  const socket = join(XDG_RUNTIME_DIR || `/run/user/${process.getuid!()}`, 'docker.sock');
  return !isWritable(SYSTEM_SOCKET) && isOwn(socket) ? socket : undefined;
}

/** After su or sudo the variables may be another account's, which must not choose this one's engine. */
function isOwn(path: string): boolean {
  return existsSync(path) && statSync(path).uid === process.getuid!();
}

function isWritable(path: string): boolean {
  return succeeds(() => accessSync(path, constants.W_OK));
}
