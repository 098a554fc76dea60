/** HTTP Basic (RFC 7617) with the principals and secrets of Mesos' credentials file. */
import { createHash } from 'node:crypto';
import type { Login } from '../../../protocol/auth/logins.ts';

export interface Credential {
  readonly principal: string;
  readonly secret: string;
}

export class Passwords {
  /** By the hash of `principal:secret`: how long a look takes tells nothing about either. */
  private readonly principals: ReadonlyMap<string, string>;

  constructor(credentials: readonly Credential[]) {
    this.principals = new Map(
      credentials.map(({ principal, secret }) => [hashOf(`${principal}:${secret}`), principal]),
    );
  }

  /** Whom the value of an Authorization header proves, if anybody. */
  principalOf(authorization = ''): string | undefined {
    const pair = pairIn(authorization);
    return pair && this.principals.get(hashOf(pair));
  }
}

/** Of the value of an Authorization header. */
export function loginIn(authorization = ''): Login | undefined {
  const [, user, password] = /^([^:]*):(.*)$/.exec(pairIn(authorization)?.toString() ?? '') ?? [];
  return user === undefined || password === undefined ? undefined : { user, password };
}

function pairIn(authorization: string): Buffer | undefined {
  const encoded = /^Basic +([A-Za-z0-9+/]+=*)$/i.exec(authorization)?.[1];
  return encoded === undefined ? undefined : Buffer.from(encoded, 'base64');
}

function hashOf(pair: string | Uint8Array): string {
  return createHash('sha256').update(pair).digest('base64');
}
