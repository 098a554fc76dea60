/** A connection of a process with the user and secret of its role; the agent of a joined machine is a user of its own. */

import type { Logger } from '../../actors/ports/actor.ts';
import { inboxOfMachine, type Role } from '../../protocol/nats/subjects.ts';
import { version } from '../process/version.ts';
import { type ConnectedTransport, type ConnectOptions, connectTransport } from './nats.ts';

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
      prove: (await import('../net/tls/machine-key.ts')).nkeyProver(config.natsKey),
    }),
    version,
    log,
    ...options,
  });
}
