/**
 * Finds a nats-server to run: an installed one, else the distribution's package, else the makers'
 * release. The last two go into `localBinDirectory`, so nothing here needs root.
 */

import { spawnSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { MesozooError } from '#protocol/core/errors.ts';
import { quoteShellWordIfNeeded } from '#protocol/core/shell-quote.ts';
import { isOlderRelease } from '#runtime/process/version.ts';
import { probePort } from '../config/port-probe.ts';
import { localBinDirectory, which } from '../core/programs.ts';
import { packageManagers, unpackPackage } from './distribution-package.ts';
import { NATS_RELEASE, unpackRelease } from './release-download.ts';

export interface NatsServer {
  readonly path: string;
  readonly version: string;
}

type Progress = (step: string) => void;

interface Source {
  readonly name: string;
  /** Resolves with the path of the program in the empty `directory`. */
  unpack(directory: string): Promise<string>;
}

const OLDEST_SUPPORTED = '2.9.0';
export const LOSES_MESSAGES = 'can lose messages between hosts after a change of users or hosts';
const ownPath = join(localBinDirectory, 'nats-server');
const release: Source = { name: `nats-server ${NATS_RELEASE}`, unpack: unpackRelease };

/**
 * `progress` is called before each slow step. Rejects with MISSING_PROGRAM, which says why each
 * source has failed.
 */
export async function ensureNatsServer(progress: Progress): Promise<NatsServer> {
  const packages = packageManagers
    .filter((manager) => which(manager) !== undefined)
    .map((manager) => ({
      name: `the nats-server package with ${manager}`,
      unpack: (directory: string) => unpackPackage(manager, directory),
    }));
  return (
    findNatsServer() ??
    install([...packages, release], progress, ', or use a running server with --nats URL')
  );
}

/** Like `ensureNatsServer`, but accepts no server with the reload faults. */
export async function ensureCurrentNatsServer(progress: Progress): Promise<NatsServer> {
  const present = findNatsServer();
  return present && !hasReloadFaults(present) ? present : install([release], progress);
}

/**
 * For a host that is about to get routes to others. Rejects with MISSING_PROGRAM, whose message
 * begins with `refusal`.
 */
export async function requireCurrentNatsServer(
  refusal: string,
  progress: Progress,
): Promise<NatsServer> {
  const present = findNatsServer();
  return ensureCurrentNatsServer(progress).catch((cause: Error) => {
    const risk = present ? `, because its nats-server ${present.version} ${LOSES_MESSAGES}` : '';
    throw new MesozooError('MISSING_PROGRAM', `${refusal}${risk}: ${cause.message}`, { cause });
  });
}

/**
 * For a host that has routes to others already. If it cannot download the release, it must still
 * start, so it then gets the server of `ensureNatsServer`, and `describeMultiHostRisk` applies.
 */
export function ensureMultiHostNatsServer(progress: Progress): Promise<NatsServer> {
  return ensureCurrentNatsServer(progress).catch(() => ensureNatsServer(progress));
}

/** Prefers the one on the PATH, unless only our own is free of the reload faults. */
export function findNatsServer(): NatsServer | undefined {
  const servers = [...new Set([which('nats-server') ?? ownPath, ownPath])].flatMap(
    (path) => probeNatsServer(path) ?? [],
  );
  return servers.find((server) => !hasReloadFaults(server)) ?? servers[0];
}

/** Returns undefined if the program does not run. */
export function probeNatsServer(path: string): NatsServer | undefined {
  const probe = spawnSync(path, ['--version'], { encoding: 'utf8' });
  if (probe.status !== 0) return undefined;
  return { path, version: /v?(\d+\.\d+\.\d+)/.exec(probe.stdout)?.[1] ?? '?' };
}

/** Up to 2.9, a reload can hide subscriptions from the server's routes. */
export function hasReloadFaults({ version }: NatsServer): boolean {
  return /^2\.\d\./.test(version);
}

/** Returns a warning and its remedy if the server is unfit for a cluster of several hosts. */
export function describeMultiHostRisk(server: NatsServer): string | undefined {
  if (!hasReloadFaults(server)) return undefined;
  const [launcher, script] = ['../../cli/mesozoo', './ensure-nats-server.ts'].map((path) =>
    quoteShellWordIfNeeded(fileURLToPath(new URL(path, import.meta.url))),
  );
  return (
    `nats-server ${server.version} ${LOSES_MESSAGES}: ` +
    `get ${NATS_RELEASE} with "${launcher} run ${script} --current" or copy it to ${ownPath}, and restart the supervisor, on each host with a coord or master`
  );
}

export function buildNatsServerCommand(server: NatsServer, config: string, port: number): string[] {
  // Clients recognize the server by these arguments (runtime/auth/managed-server.ts).
  return [server.path, '-c', config, '-p', String(port)];
}

/** Throws PORT_TAKEN. */
export async function assertPortFree(port: number): Promise<void> {
  const errorCode = await probePort(port, '127.0.0.1');
  if (errorCode === undefined) return;
  throw new MesozooError(
    'PORT_TAKEN',
    `NATS cannot listen on port ${port} (${errorCode}): stop the process that uses it, use that server with ` +
      `--nats nats://127.0.0.1:${port}, or shift all ports with --port-offset 100`,
  );
}

async function install(
  sources: readonly Source[],
  progress: Progress,
  alternative = '',
): Promise<NatsServer> {
  const failures: string[] = [];
  for (const { name, unpack } of sources) {
    progress(`Downloading ${name}`);
    const directory = mkdtempSync(join(tmpdir(), 'mesozoo-nats-'));
    try {
      return replaceOwnServer(await unpack(directory));
    } catch (error) {
      failures.push(`  ${name}: ${(error as Error).message}`);
    } finally {
      rmSync(directory, { recursive: true, force: true });
    }
  }
  throw new MesozooError(
    'MISSING_PROGRAM',
    `cannot get nats-server:\n${failures.join('\n')}\n` +
      `Copy the program from https://github.com/nats-io/nats-server/releases to ${ownPath} or the PATH${alternative}`,
  );
}

/** The file appears only when it is complete and runs, also for a concurrent start. */
function replaceOwnServer(program: string): NatsServer {
  const temporary = `${ownPath}.${randomUUID()}`;
  mkdirSync(localBinDirectory, { recursive: true });
  try {
    writeFileSync(temporary, readFileSync(program), { mode: 0o755, flush: true });
    const version = probeNatsServer(temporary)?.version;
    if (version === undefined)
      throw new MesozooError('MISSING_PROGRAM', `the program does not run in ${localBinDirectory}`);
    if (isOlderRelease(version, OLDEST_SUPPORTED))
      throw new MesozooError('MISSING_PROGRAM', `${version} is older than ${OLDEST_SUPPORTED}`);
    renameSync(temporary, ownPath);
    return { path: ownPath, version };
  } finally {
    rmSync(temporary, { force: true });
  }
}
