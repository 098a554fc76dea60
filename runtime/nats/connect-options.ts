/** The options of a NATS connection, and their translation for the `nats` package. */
import type { Authenticator } from 'nats';

import type { Logger } from '#actors/ports/actor.ts';
import type { Login } from '#protocol/auth/logins.ts';
import { getInboxPrefix } from '#protocol/auth/owners.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { inboxPrefixes, type Role } from '#protocol/nats/subjects.ts';
import { jwtAuthenticator, nkeyAuthenticator, nkeys, type SocketOptions } from './internals.ts';
import type { NatsAddress } from './login/address.ts';
import { readKeyFile } from './login/key-file.ts';
import type { KeyFile } from './login/servers.ts';

export interface ConnectOptions extends NatsAddress {
  readonly role: Role;
  /** Shown by the server's monitoring, for example `coord-1`. */
  readonly name: string;
  /** Called on every connect, and overrides the user and password of `credentials`. */
  readonly getLogin?: () => Login;
  /** Whether the first connect outlasts rejections and unreadable files. */
  readonly retriesRejections?: boolean;
  /**
   * For joined hosts: signs the server's nonce with the host's key. Rejections are retried, because
   * each server learns of a new host independently. Any server with a certificate from the
   * cluster's CA is accepted, whatever its host name.
   */
  readonly signNonce?: (nonce?: string) => { nkey: string; sig: string };
  /** Overrides the inbox prefix of the role. */
  readonly inboxPrefix?: string;
  /** For servers: see `Transport.replyPrefixes`. */
  readonly replyPrefixes?: readonly string[];
  /** For clients: the user that this login belongs to. Each user has a separate inbox prefix. */
  readonly owner?: string;
  /** For clients: the host name to record in the audit log. */
  readonly origin?: string;
  /**
   * Called when the server rejects the login on reconnect, with the number of consecutive
   * rejections. Reconnecting continues until the connection is closed.
   */
  onAuthRejected?(error: MesozooError, count: number): void;
  /** Never fails over to other servers that this server advertises. */
  readonly ignoreClusterUpdates?: boolean;
  /** The connection belongs to an application, so the transport never moves it. */
  readonly isShared?: boolean;
  /** Ends the attempts of the first connect. */
  readonly signal?: AbortSignal | undefined;
  /** The connection does not receive its own messages. */
  readonly noEcho?: boolean;
  /**
   * Idle time before a keepalive ping (keepalive.ts). By default, an unresponsive server is
   * dropped after three seconds.
   */
  readonly keepaliveIdleMs?: number;
  /** Returns how often a peer sends something, if it does. The keepalive waits for that first. */
  readonly getDataIntervalMs?: () => number | undefined;
  readonly log: Logger;
  /** Timeout of the initial connect. Unlimited by default. */
  readonly firstConnectTimeoutMs?: number;
  readonly version?: string;
  /**
   * Called when the connection closes permanently without a call to `close` or `drain`. By default
   * the error is thrown, which ends the process.
   */
  onClosed?(error: MesozooError): void;
}

export function chooseInboxPrefix({ inboxPrefix, owner, role }: ConnectOptions): string {
  return inboxPrefix ?? (owner === undefined ? inboxPrefixes[role] : getInboxPrefix(owner));
}

/** Throws BAD_ARGUMENT for a `.creds` or nkey file that cannot be used. */
export function toAuthOptions(options: ConnectOptions): Partial<SocketOptions> {
  const { signNonce, tls } = options;
  return {
    authenticator: signNonce ?? createAuthenticator(options),
    ...(tls !== undefined && {
      isTlsOptional: tls.isOptional,
      tls: {
        ...(signNonce !== undefined && { servername: 'localhost' }),
        ...(tls.ca !== undefined && { caFile: tls.ca }),
        ...(tls.caPem !== undefined && { ca: tls.caPem }),
        ...(tls.cert !== undefined && { certFile: tls.cert }),
        ...(tls.key !== undefined && { keyFile: tls.key }),
        ...(tls.handshakeFirst && { handshakeFirst: true }),
      },
    }),
  };
}

function createAuthenticator({ credentials, getLogin, log }: ConnectOptions): Authenticator {
  if (credentials === undefined) return () => undefined;
  if ('file' in credentials) return followKeyFile(credentials, log);
  if (credentials.kind === 'token') return () => ({ auth_token: credentials.token });
  return () => {
    const { user, password } = getLogin?.() ?? credentials;
    return { user, pass: password };
  };
}

/**
 * Reads the file at every connect. The package closes for good if an authenticator throws, so the
 * previous content stays in use while the file is missing or half written.
 */
function followKeyFile(keyFile: KeyFile, log: Logger): Authenticator {
  let authenticate = loadKeyFile(keyFile);
  return (nonce) => {
    try {
      authenticate = loadKeyFile(keyFile);
    } catch (error) {
      log.warn('keeping the previous NATS login', { reason: (error as Error).message });
    }
    return authenticate(nonce);
  };
}

function loadKeyFile(keyFile: KeyFile): Authenticator {
  const { seed, jwt } = readKeyFile(keyFile);
  try {
    nkeys.fromSeed(seed);
  } catch {
    throw new MesozooError('BAD_ARGUMENT', `the seed in ${keyFile.file} is damaged: copy it again`);
  }
  return jwt === undefined ? nkeyAuthenticator(seed) : jwtAuthenticator(jwt, seed);
}
