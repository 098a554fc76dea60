/** The options of a NATS connection, and their translation for the `nats` package. */
import { readFileSync } from 'node:fs';
import type { ConnectionOptions } from 'nats';

import type { Logger } from '#actors/ports/actor.ts';
import type { Login } from '#protocol/auth/logins.ts';
import { getInboxPrefix } from '#protocol/auth/owners.ts';
import type { MesozooError } from '#protocol/core/errors.ts';
import { inboxPrefixes, type Role } from '#protocol/nats/subjects.ts';
import { credsAuthenticator } from './internals.ts';
import type { TlsFiles } from './servers.ts';

export interface ConnectOptions {
  /** One or more comma-separated URLs, such as `nats://127.0.0.1:4222`. */
  readonly url: string;
  readonly role: Role;
  /** Shown by the server's monitoring, for example `coord-1`. */
  readonly name: string;
  /**
   * Without `user`, `token` and `creds`, the connection is anonymous, if the server allows that.
   */
  readonly user?: string;
  readonly pass?: string;
  /** Called on every connect, and overrides `user` and `pass`. */
  readonly getLogin?: () => Login;
  /** Whether the first connect outlasts rejections. */
  readonly retriesRejections?: boolean;
  readonly token?: string;
  /** Path of a file with a JWT and its seed. It is read on every connect. */
  readonly creds?: string;
  /**
   * For joined hosts: signs the server's nonce with the host's key. Rejections are retried, because
   * each server learns of a new host independently. Any server with a certificate from the
   * cluster's CA is accepted, whatever its host name.
   */
  readonly signNonce?: (nonce?: string) => { nkey: string; sig: string };
  /** If set, even to an empty object, TLS is required. */
  readonly tls?: TlsFiles;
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

export function toAuthOptions({
  user,
  pass = '',
  getLogin,
  token,
  creds,
  signNonce,
  tls,
}: ConnectOptions): ConnectionOptions {
  return {
    ...(user !== undefined && {
      authenticator: () => {
        const login = getLogin?.() ?? { user, password: pass };
        return { user: login.user, pass: login.password };
      },
    }),
    ...(token !== undefined && { token }),
    ...(creds !== undefined && { authenticator: credsAuthenticator(() => readFileSync(creds)) }),
    ...(signNonce !== undefined && { authenticator: signNonce }),
    ...(tls !== undefined && {
      tls: {
        ...(signNonce !== undefined && { servername: 'localhost' }),
        ...(tls.ca !== undefined && { caFile: tls.ca }),
        ...(tls.caPem !== undefined && { ca: tls.caPem }),
        ...(tls.cert !== undefined && { certFile: tls.cert }),
        ...(tls.key !== undefined && { keyFile: tls.key }),
      },
    }),
  };
}
