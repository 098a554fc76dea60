/** What the drill and the soak run both need to deploy examples/stack/ and to order from it. */
import { chmodSync, copyFileSync, cpSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { which } from '#supervisor/core/programs.ts';
import { findPostgresDirectory, UNPACKED_ROOT } from '../../prerequisites/debian.ts';
import { ensureStackPackages } from '../../support/python.ts';

export const EXAMPLE = resolve(import.meta.dirname, '../../../examples/stack');
export const SERVICES = ['shop-db', 'shop-queue', 'shop-web', 'shop-worker'];

/**
 * Copies the programs into `directory`, because the services' account may have no access to the
 * checkout, in which they are unpacked. Returns the variables of stack.yaml that name them.
 */
export async function copyPrograms(directory: string) {
  chmodSync(directory, 0o755);
  copyFileSync(which('redis-server')!, join(directory, 'redis-server'));
  const postgres = findPostgresDirectory()!;
  if (postgres.startsWith(UNPACKED_ROOT))
    for (const path of ['usr/lib/postgresql', 'usr/share/postgresql'])
      cpSync(join(UNPACKED_ROOT, path), join(directory, path), { recursive: true });

  const PROGRAMS = `${directory}:${postgres.replace(UNPACKED_ROOT, directory)}:/usr/bin:/bin`;
  const PACKAGES = join(directory, 'packages');
  // Bytecode is valid only for a source file with the same time.
  cpSync(await ensureStackPackages(), PACKAGES, { recursive: true, preserveTimestamps: true });
  return { PROGRAMS, PACKAGES };
}

/** Places an order whose job takes `seconds`. Resolves with the reason unless it is acknowledged. */
export async function placeOrder(
  url: string,
  id: string,
  seconds: number,
  signal?: AbortSignal,
): Promise<string | undefined> {
  const outcome = await fetch(`${url}/orders/${id}?seconds=${seconds}`, { method: 'PUT', signal })
    .then(async (reply) => `${reply.status} ${await reply.text()}`.trim())
    .catch((error: Error) => `${error.cause ?? error}`);
  return outcome === '201' ? undefined : outcome;
}
