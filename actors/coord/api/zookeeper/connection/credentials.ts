/** The identities of a connection, from its address, its certificate, `auth` packets and SASL. */

import type { Logger, TcpConnection } from '#actors/ports/actor.ts';
import { isRetired, type SecretSource } from '#protocol/auth/keyring.ts';
import type { ErrorCode } from '#protocol/core/errors.ts';
import type { Identity } from '#protocol/znodes/operations.ts';
import { findSystemIdentity, superIdentity } from '../../access/identities.ts';
import type { Proof } from '../../access/logins.ts';
import type { SessionHolder } from '../../access/session-shares.ts';
import { type Access, isSystemPath } from '../../access/system-paths.ts';
import type { Quorum } from '../../quorum.ts';
import type { GatewaySettings } from '../config/settings.ts';
import type { SaslExchange } from '../sasl/exchange.ts';
import {
  authenticate,
  connectionIdentities,
  isTrusted,
  satisfiesEnforcedAuth,
  WRONG_ENSEMBLE,
  withIdentities,
} from './auth.ts';

export interface CredentialsOptions {
  readonly quorum: Quorum;
  readonly tcp: TcpConnection;
  readonly settings: GatewaySettings;
  readonly log: Logger;
  readonly systemDigest: SecretSource;
  readonly beginSasl: () => SaslExchange;
}

export type SaslOutcome = { readonly token: Buffer | null } | { readonly refused: ErrorCode };

export class Credentials {
  identities: readonly Identity[];
  private readonly options: CredentialsOptions;
  /** The generation of the system secret that the client has presented, if any. */
  private systemSecret: string | undefined;
  /** The first login by the system secret, or by a user's mesozoo password. */
  private proof: Proof | undefined;
  private sasl: SaslExchange | undefined;
  /** Decided once, because the kernel forgets the account of a peer that has closed. */
  private readonly isTrusted: boolean;

  constructor(options: CredentialsOptions) {
    this.options = options;
    this.identities = connectionIdentities(options.tcp, options.settings);
    this.isTrusted = isTrusted(options.tcp.ends, options.settings);
  }

  /**
   * Whom a new session counts against. Only a certificate is known before the session exists. Other
   * accounts get sessions too, and must not use up the share of the trusted ones at their address.
   */
  get holder(): SessionHolder {
    const { subject, remoteAddress } = this.options.tcp;
    const origin = `${this.isTrusted ? '' : 'of another account '}at ${remoteAddress}`;
    const name = `the ZooKeeper client ${subject ?? origin}`;
    const evidence = subject === undefined ? 'address' : 'login';
    return { name, allowance: 'share', canBeGranted: false, evidence };
  }

  /** Whether the connection has authenticated as the settings require, and still is. */
  get areSufficient(): boolean {
    // The secret has been rotated since this connection presented it.
    if (this.systemSecret !== undefined && isRetired(this.options.systemDigest, this.systemSecret))
      return false;
    const { logins } = this.options.quorum.access;
    if (this.proof !== undefined && logins.isRevoked(this.proof)) return false;
    if (this.lacksLogin) return false;
    return satisfiesEnforcedAuth(this.identities, this.options.settings);
  }

  /** Whether the client needs a login, and has presented none. */
  get lacksLogin(): boolean {
    const { quorum, settings } = this.options;
    if (quorum.access.settings.requiresLogin) return !this.hasLogin;
    return !this.isTrusted && !this.hasLogin && settings.isLocked?.() === true;
  }

  /**
   * Whether the client has presented something that an operator has issued. The scheme `digest`
   * accepts any name and password, so it counts only with those that the cluster or zoo.cfg knows.
   */
  private get hasLogin(): boolean {
    if (this.proof !== undefined || this.systemSecret !== undefined) return true;
    const { superDigest } = this.options.settings;
    return this.identities.some(({ scheme, id }) =>
      scheme === 'digest' ? id === superDigest : scheme === 'sasl' || scheme === 'x509',
    );
  }

  /**
   * Whether the path is denied to this connection whatever its ACL says. If NATS requires
   * credentials (`isLocked`), the ZooKeeper port must not offer the system's znodes without any.
   * Only the system secret, or an identity that bypasses ACLs, reaches them then.
   */
  readonly isWithheld = (path: string, access: Access): boolean =>
    isSystemPath(path, access) &&
    this.systemSecret === undefined &&
    !this.identities.some(({ scheme }) => scheme === superIdentity.scheme) &&
    this.options.settings.isLocked?.() === true;

  /** Handles an `auth` packet. Returns `wrongEnsemble` if the client expects another ensemble. */
  addAuth(scheme: string, credentials: Buffer): 'accepted' | 'rejected' | 'wrongEnsemble' {
    const { tcp, settings, systemDigest } = this.options;
    const secret = credentials.toString();
    const isDigest = scheme === 'digest' && settings.digestEnabled;
    const system = isDigest && findSystemIdentity(secret, systemDigest);
    if (system) this.systemSecret = secret;
    else if (isRetired(systemDigest, secret)) return 'rejected';
    const identities = system ? [system] : authenticate(scheme, credentials, tcp, settings);
    if (identities === WRONG_ENSEMBLE) return 'wrongEnsemble';
    if (identities === undefined) return 'rejected';
    // A client can send several `auth` packets. We check only the first login for revocation, so a
    // later one must not give a privilege, which would outlast its user's removal.
    const login =
      isDigest && !this.proof ? this.options.quorum.access.logins.find(secret) : undefined;
    if (login !== undefined) this.proof = { secret, login };
    if (login?.privilege !== undefined) identities.push(login.privilege);
    return this.add(identities) ? 'accepted' : 'rejected';
  }

  answerSasl(bytes: Buffer): SaslOutcome {
    const { log, tcp, beginSasl } = this.options;
    this.sasl ??= beginSasl();
    const { token, identities, refused, reason } = this.sasl.answer(bytes);
    if (reason !== undefined)
      log.info('SASL authentication failed', { address: tcp.remoteAddress, reason });
    if (refused !== undefined || !this.add(identities))
      return { refused: refused ?? 'AUTH_FAILED' };
    return { token };
  }

  /** Releases SASL resources when the connection closes. */
  dispose(): void {
    this.sasl?.dispose();
  }

  /** Returns false if the connection has too many identities. */
  private add(added: readonly Identity[]): boolean {
    const identities = withIdentities(this.identities, added);
    if (identities === undefined) return false;
    this.identities = identities;
    return true;
  }
}
