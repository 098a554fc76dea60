/** The identities of a connection, from its address, its certificate, `auth` packets and SASL. */

import type { Logger, TcpConnection } from '#actors/ports/actor.ts';
import { isRetired, type SecretSource } from '#protocol/auth/keyring.ts';
import type { ErrorCode } from '#protocol/core/errors.ts';
import type { Identity } from '#protocol/znodes/operations.ts';
import { findSystemIdentity, superIdentity } from '../../identities.ts';
import type { GatewaySettings } from '../config/settings.ts';
import type { SaslExchange } from '../sasl/exchange.ts';
import {
  authenticate,
  connectionIdentities,
  satisfiesEnforcedAuth,
  WRONG_ENSEMBLE,
  withIdentities,
} from './auth.ts';
import { type Access, isSystemPath } from './system-paths.ts';

export interface CredentialsOptions {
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
  private sasl: SaslExchange | undefined;

  constructor(options: CredentialsOptions) {
    this.options = options;
    this.identities = connectionIdentities(options.tcp, options.settings);
  }

  /** Whether the connection has authenticated as `enforcedAuthSchemes` requires, and still is. */
  get areSufficient(): boolean {
    if (this.systemSecret !== undefined && isRetired(this.options.systemDigest, this.systemSecret))
      return false;
    return satisfiesEnforcedAuth(this.identities, this.options.settings);
  }

  /** Whether the path is denied to this connection whatever its ACL says. */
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
    return identities !== undefined && this.add(identities) ? 'accepted' : 'rejected';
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
