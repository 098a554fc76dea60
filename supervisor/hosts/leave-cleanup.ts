/**
 * Deletes the keys, secrets and systemd unit of a host that has left the cluster. The output of its
 * tasks is kept.
 */
import { rmSync } from 'node:fs';
import { removeUnit } from '../boot/at-boot.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import { removeStateCopies } from '../config/state-copy.ts';
import { loginFiles } from '../logins/login-files.ts';
import { type ClientContexts, readEnrollment, writeEnrollment } from './model/enrollment.ts';

/** Call this only after all children have stopped. */
export async function cleanUpAfterLeave(
  data: DataDirectory,
  contexts: ClientContexts,
): Promise<void> {
  const enrollment = readEnrollment(data);
  if (enrollment === undefined) return;
  writeEnrollment(data, {
    ...enrollment,
    hostSecret: undefined,
    keyring: undefined,
    hasLeft: true,
  });
  for (const name of ['secrets.json', 'nats', 'tls', ...Object.values(loginFiles)])
    rmSync(data.resolve(name), { recursive: true, force: true });
  removeStateCopies(data.path);
  await contexts.remove(enrollment);
  removeUnit(data);
}
