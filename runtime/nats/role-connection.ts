/**
 * Connects a server process with the password of its role or, without one, with the login that a
 * command would read from the environment. The agent of a joined host has a key of its own.
 */

import type { Logger } from '#actors/ports/actor.ts';
import { hostInboxPrefix, type Role } from '#protocol/nats/subjects.ts';
import { parseReplyPrefixes } from '../process/reply-prefixes.ts';
import { version } from '../process/version.ts';
import { DEFAULT_CLUSTER } from './cluster-name.ts';
import { type NatsAddress, readAddress } from './login/address.ts';
import { type ConnectedTransport, type ConnectOptions, connectTransport } from './nats.ts';

interface RoleConfig {
  readonly nats: string;
  readonly natsSecret?: string;
  readonly natsLogin?: string;
  readonly cluster?: string;
  readonly replyPrefixes?: string;
  readonly joinedHost?: string;
  readonly natsKey?: string;
  readonly natsCa?: string;
}

function readRoleAddress(role: Role, config: RoleConfig): NatsAddress {
  const tls = config.natsCa === undefined ? undefined : { ca: config.natsCa };
  const address = readAddress(config.nats, 'MESOZOO_NATS', { tls }, process.env);
  if (config.natsSecret === undefined) return address;
  const user = config.joinedHost ?? config.natsLogin ?? role;
  return { ...address, credentials: { kind: 'user', user, password: config.natsSecret } };
}

export async function connectRole(
  role: Exclude<Role, 'client'>,
  name: string,
  config: RoleConfig,
  log: Logger,
  options: Pick<
    ConnectOptions,
    'noEcho' | 'firstConnectTimeoutMs' | 'keepaliveIdleMs' | 'getDataIntervalMs'
  > = {},
): Promise<ConnectedTransport> {
  return connectTransport({
    ...readRoleAddress(role, config),
    role,
    name,
    // The supervisor's NATS server may be reloading, and an expired login may be renewed.
    retriesRejections: config.natsLogin !== undefined || config.natsSecret === undefined,
    ...(config.joinedHost !== undefined && { inboxPrefix: hostInboxPrefix(config.joinedHost) }),
    ...(config.natsKey !== undefined && {
      signNonce: (await import('../net/tls/host-key.ts')).createNkeyAuthenticator(config.natsKey),
    }),
    replyPrefixes: parseReplyPrefixes(config.replyPrefixes, config.cluster ?? DEFAULT_CLUSTER),
    version,
    log,
    ...options,
  });
}
