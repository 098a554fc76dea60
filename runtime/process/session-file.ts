/**
 * The file in which a master leaves the credentials of its session, so that its supervisor can
 * close the session when the process has exited
 * (docs/design/sessions.md#closing-an-exited-masters-session). Without a valid file the session
 * expires as usual, so the file needs neither a sync nor an atomic replacement.
 */
import { readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import type { SessionCredentials } from '#actors/client/contract.ts';

const FILE_NAME = 'session.json';

const sessionFile = z.object({ masterId: z.string(), sessionId: z.string(), password: z.string() });

/** `directory` is the master's own. Rejects on a disk error. */
export function writeSessionFile(
  directory: string,
  masterId: string,
  session: SessionCredentials,
): Promise<void> {
  const text = JSON.stringify({ masterId, ...session });
  return writeFile(join(directory, FILE_NAME), text, { mode: 0o600 });
}

/**
 * Returns undefined unless the file is valid and the process `masterId` wrote it. The directory may
 * be a copy of one whose master is still running.
 */
export function readSessionFile(
  directory: string,
  masterId: string,
): SessionCredentials | undefined {
  try {
    const text = readFileSync(join(directory, FILE_NAME), 'utf8');
    const { masterId: writer, ...session } = sessionFile.parse(JSON.parse(text));
    return writer === masterId ? session : undefined;
  } catch {
    return undefined;
  }
}
