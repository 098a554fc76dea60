/**
 * Finds the cluster of the default data directory, whose address is not the default with
 * `--port-offset` or `--nats`.
 */

import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { tryRead } from '#runtime/basics/try-read.ts';
import { type NatsAddress, readAddress } from '#runtime/nats/login/address.ts';
import type { ProcessesRecord } from '#supervisor/config/data-directory.ts';
import { findDefaultData, findOtherHost } from '#supervisor/core/default-data.ts';
import { EXTERNAL_NATS_FILE } from '#supervisor/core/paths.ts';
import type { Enrollment } from '#supervisor/hosts/model/enrollment.ts';
import { isLoopback } from '#supervisor/hosts/model/ports.ts';
import type { Config } from './config-schema.ts';

/** Returns undefined for the default address. Skips schema validation, which would slow every command. */
export async function findLocalAddress(workingDirectory: string): Promise<NatsAddress | undefined> {
  const directory = tryRead(() => findDefaultData(workingDirectory));
  // The working directory was deleted, or the home cannot be read.
  if (directory === undefined) return undefined;
  const { supervisor, natsUrl, portOffset } =
    readOwnFile<ProcessesRecord>(directory, 'processes.json') ?? {};
  if (!supervisor || typeof natsUrl !== 'string') return undefined;
  const saved = readOwnFile<Config>(directory, EXTERNAL_NATS_FILE)?.contexts?.client;
  const login = saved?.nats === natsUrl ? saved : undefined;
  // An agent-only host has recorded the TLS addresses of other hosts.
  if (login === undefined && (!portOffset || natsUrl.startsWith('tls:'))) return undefined;
  const { isAlive } = await import('#supervisor/core/process-identity.ts');
  return isAlive(supervisor) ? readAddress(natsUrl, 'processes.json', login) : undefined;
}

/**
 * Returns the current context, or else the one that this host's join has added. Hosts that share a
 * home share its contexts, so that of a join applies only on its own host.
 */
export function findDefaultContext({ current, contexts }: Config): string | undefined {
  if (current !== undefined) return current;
  return Object.keys(contexts).find((name) => {
    const data = /^(.*)\/tls\/authority\.pem$/.exec(contexts[name]?.tls?.ca ?? '')?.[1];
    if (data === undefined || findOtherHost(data) !== undefined) return false;
    const host = readOwnFile<Enrollment>(data, 'host.json');
    return host?.name === name && host.address !== undefined && !isLoopback(host.address);
  });
}

/**
 * Ignores a file of another user, who could otherwise redirect commands, and the environment they
 * send, to another server.
 */
function readOwnFile<Content>(directory: string, name: string): Partial<Content> | undefined {
  const file = join(directory, name);
  try {
    if (statSync(file).uid !== process.getuid?.()) return undefined;
    return JSON.parse(readFileSync(file, 'utf8'));
  } catch {
    return undefined;
  }
}
