/**
 * Finds the cluster that `npm start` runs in a directory, whose address is not the default with
 * `--port-offset` or `--nats`.
 */

import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { type NatsAddress, readAddress } from '#runtime/nats/login/address.ts';
import type { ProcessesRecord } from '#supervisor/config/data-directory.ts';
import { DEFAULT_DATA_DIRECTORY, EXTERNAL_NATS_FILE } from '#supervisor/core/paths.ts';
import type { Config } from './config-schema.ts';

/** Returns undefined for the default address. Skips schema validation, which would slow every command. */
export async function findLocalAddress(directory: string): Promise<NatsAddress | undefined> {
  const { supervisor, natsUrl, portOffset } =
    readOwnFile<ProcessesRecord>(directory, 'processes.json') ?? {};
  if (!supervisor || typeof natsUrl !== 'string') return undefined;
  const saved = readOwnFile<Config>(directory, EXTERNAL_NATS_FILE)?.contexts?.client;
  const login = saved?.nats === natsUrl ? saved : undefined;
  if (!portOffset && login === undefined) return undefined;
  const { isAlive } = await import('#supervisor/core/process-identity.ts');
  return isAlive(supervisor) ? readAddress(natsUrl, 'processes.json', login) : undefined;
}

/**
 * Ignores a file of another user, who could otherwise redirect commands, and the environment they
 * send, to another server.
 */
function readOwnFile<Content>(directory: string, name: string): Partial<Content> | undefined {
  const file = join(directory, DEFAULT_DATA_DIRECTORY, name);
  try {
    if (statSync(file).uid !== process.getuid?.()) return undefined;
    return JSON.parse(readFileSync(file, 'utf8'));
  } catch {
    return undefined;
  }
}
