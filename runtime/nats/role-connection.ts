/**
 * Connects a server process with the NATS user and secret of its role. The agent of a joined host
 * has a user of its own.
 */

import type { Logger } from '#actors/ports/actor.ts';
import { hostInboxPrefix, type Role } from '#protocol/nats/subjects.ts';
import { parseReplyPrefixes } from '../process/reply-prefixes.ts';
import { version } from '../process/version.ts';
import { DEFAULT_CLUSTER } from './cluster-name.ts';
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
    url: config.nats,
    role,
    name,
    ...(config.natsSecret !== undefined && {
      user: config.joinedHost ?? config.natsLogin ?? role,
      pass: config.natsSecret,
      // The supervisor's NATS server may be reloading.
      retriesRejections: config.natsLogin !== undefined,
    }),
    ...(config.joinedHost !== undefined && { inboxPrefix: hostInboxPrefix(config.joinedHost) }),
    ...(config.natsCa !== undefined && { tls: { ca: config.natsCa } }),
    ...(config.natsKey !== undefined && {
      signNonce: (await import('../net/tls/host-key.ts')).createNkeyAuthenticator(config.natsKey),
    }),
    replyPrefixes: parseReplyPrefixes(config.replyPrefixes, config.cluster ?? DEFAULT_CLUSTER),
    version,
    log,
    ...options,
  });
}
