/** A connection of a process with the user and secret of its role; the agent of a joined machine is a user of its own. */

import type { Logger } from '../actors/actor.ts';
import { inboxOfMachine, type Role } from '../protocol/subjects.ts';
import { type ConnectedTransport, type ConnectOptions, connectTransport } from './nats.ts';
import { version } from './version.ts';

interface RoleConfig {
  readonly nats: string;
  readonly natsSecret?: string;
  readonly machine?: string;
  readonly natsKey?: string;
  readonly natsCa?: string;
}

export async function connectRole(
  role: Exclude<Role, 'client'>,
  name: string,
  config: RoleConfig,
  log: Logger,
  options: Pick<ConnectOptions, 'noEcho' | 'firstConnectTimeoutMs' | 'quietMs'> = {},
): Promise<ConnectedTransport> {
  return connectTransport({
    url: config.nats,
    role,
    name,
    ...(config.natsSecret !== undefined && {
      user: config.machine ?? role,
      pass: config.natsSecret,
    }),
    ...(config.machine !== undefined && { inboxPrefix: inboxOfMachine(config.machine) }),
    ...(config.natsCa !== undefined && { tls: { ca: config.natsCa } }),
    ...(config.natsKey !== undefined && {
      prove: (await import('./tls/machine-key.ts')).nkeyProver(config.natsKey),
    }),
    version,
    log,
    ...options,
  });
}
