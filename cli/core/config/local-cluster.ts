/**
 * Finds the cluster that `npm start` runs in a directory, whose address is not the default with
 * `--port-offset`.
 */

import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { ProcessesRecord } from '#supervisor/config/data-directory.ts';
import { DEFAULT_DATA_DIRECTORY } from '#supervisor/core/paths.ts';

/**
 * Returns the NATS URL of a cluster that runs there with a port offset. Skips schema validation,
 * which would slow every command.
 */
export async function findLocalClusterUrl(directory: string): Promise<string | undefined> {
  const { supervisor, natsUrl, portOffset } = readOwnProcessesFile(directory) ?? {};
  if (!portOffset || !supervisor || typeof natsUrl !== 'string') return undefined;
  const { isAlive } = await import('#supervisor/core/process-identity.ts');
  return isAlive(supervisor) ? natsUrl : undefined;
}

/**
 * Ignores a file of another user, who could otherwise redirect commands, and the environment they
 * send, to another server.
 */
function readOwnProcessesFile(directory: string): Partial<ProcessesRecord> | undefined {
  const file = join(directory, DEFAULT_DATA_DIRECTORY, 'processes.json');
  try {
    if (statSync(file).uid !== process.getuid?.()) return undefined;
    return JSON.parse(readFileSync(file, 'utf8'));
  } catch {
    return undefined;
  }
}
