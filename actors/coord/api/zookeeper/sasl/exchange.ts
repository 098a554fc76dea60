/**
 * The SASL exchange of one connection. Selects the mechanism and turns its outcome into identities.
 */

import type { Gss, Random } from '#actors/ports/actor.ts';
import type { ErrorCode } from '#protocol/core/errors.ts';
import type { Identity } from '#protocol/znodes/operations.ts';
import { mapPrincipal } from '../config/kerberos-name.ts';
import type { GatewaySettings } from '../config/settings.ts';
import { DigestMd5Server, SASL_PROTOCOL, SASL_REALM } from './digest-md5.ts';
import { GssapiServer } from './gssapi.ts';
import type { SaslMechanism } from './mechanism.ts';

export interface SaslOptions {
  readonly settings: GatewaySettings;
  /** User names and passwords for DIGEST-MD5, if configured. */
  readonly users: ReadonlyMap<string, string> | undefined;
  /** Kerberos, if configured. It takes precedence over DIGEST-MD5. */
  readonly gss: Gss | undefined;
  readonly random: Random;
}

export interface SaslAnswer {
  /** Null if there is no token to send. */
  readonly token: Buffer | null;
  readonly identities: readonly Identity[];
  /** If set, the connection is closed with this error. */
  readonly refused?: ErrorCode;
  readonly reason?: string;
}

const NONCE_BYTES = 24;
const NO_TOKEN: SaslAnswer = { token: null, identities: [] };

export class SaslExchange {
  private readonly options: SaslOptions;
  private readonly server: SaslMechanism | undefined;

  constructor(options: SaslOptions) {
    this.options = options;
    this.server = selectMechanism(options);
  }

  /** Call it when the connection closes. */
  dispose(): void {
    this.server?.dispose?.();
  }

  /**
   * Without a configured mechanism this returns no token and lets the client continue, as ZooKeeper
   * does.
   */
  answer(token: Buffer): SaslAnswer {
    const { settings } = this.options;
    if (this.server === undefined) return NO_TOKEN;
    const step = this.server.evaluate(token);
    switch (step.kind) {
      case 'challenge':
        return { token: step.token, identities: [] };
      case 'proven': {
        const identity = { scheme: 'sasl', id: step.user };
        const isSuper = settings.sasl?.superUsers.includes(step.user) === true;
        const identities = isSuper ? [{ scheme: 'super', id: '' }, identity] : [identity];
        return { token: step.token, identities };
      }
      case 'refused': {
        const {
          enforcedAuthSchemes: [first, ...others],
          sasl,
        } = settings;
        const isRequired = first === 'sasl' && others.length === 0;
        if (sasl?.allowsFailed === true && !isRequired) return { ...NO_TOKEN, reason: step.reason };
        const code = isRequired ? 'SESSION_REQUIRES_AUTH' : 'AUTH_FAILED';
        return { ...NO_TOKEN, refused: code, reason: step.reason };
      }
      default:
        return step satisfies never;
    }
  }
}

function selectMechanism({ users, gss, random, settings }: SaslOptions): SaslMechanism | undefined {
  const { sasl } = settings;
  if (gss !== undefined && sasl !== undefined)
    return new GssapiServer({
      gss,
      toIdentity: (principal) => mapPrincipal(principal, sasl.kerberos, gss.defaultRealm),
    });
  if (users === undefined) return undefined;
  const nonce = Buffer.from(random.bytes(NONCE_BYTES)).toString('base64');
  return new DigestMd5Server({ users, nonce, protocol: SASL_PROTOCOL, realm: SASL_REALM });
}
