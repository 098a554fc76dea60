/** The cluster that `npm start` keeps going in a directory: with `--port-offset` it is not at the usual address. */
import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { ProcessesRecord } from '../../../supervisor/config/data-directory.ts';

/** The data directory where none is named. */
export const USUAL_DATA = '.mesozoo';

/** Undefined where none runs at other ports. Read without the record's schema, which would slow every command. */
export async function movedClusterIn(directory: string): Promise<string | undefined> {
  const { supervisor, natsUrl, portOffset } = ownRecordIn(directory) ?? {};
  if (!portOffset || supervisor === undefined || typeof natsUrl !== 'string') return undefined;
  const { isAlive } = await import('../../../supervisor/children/process-identity.ts');
  return isAlive(supervisor) ? natsUrl : undefined;
}

/** In a directory that others may write, theirs must not lead a command and its environment to their server. */
function ownRecordIn(directory: string): Partial<ProcessesRecord> | undefined {
  const file = join(directory, USUAL_DATA, 'processes.json');
  try {
    if (statSync(file).uid !== process.getuid?.()) return undefined;
    return JSON.parse(readFileSync(file, 'utf8'));
  } catch {
    return undefined;
  }
}
