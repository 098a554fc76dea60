/** HTTP Basic (RFC 7617) with the principals and secrets of Mesos' credentials file. */
import { createHash } from 'node:crypto';
import type { Login } from '#protocol/auth/logins.ts';

export interface Credential {
  readonly principal: string;
  readonly secret: string;
}

export class Passwords {
  /** Keyed by the hash of `principal:secret`, so that lookup time leaks nothing about either. */
  private readonly principals: ReadonlyMap<string, string>;

  constructor(credentials: readonly Credential[]) {
    this.principals = new Map(
      credentials.map(({ principal, secret }) => [hashPair(`${principal}:${secret}`), principal]),
    );
  }

  /** Returns the principal that an Authorization header authenticates, if any. */
  authenticate(authorization = ''): string | undefined {
    const pair = decodeBasic(authorization);
    return pair && this.principals.get(hashPair(pair));
  }
}

/** Parses the value of an Authorization header. */
export function parseBasicLogin(authorization = ''): Login | undefined {
  const [, user, password] =
    /^([^:]*):(.*)$/.exec(decodeBasic(authorization)?.toString() ?? '') ?? [];
  return user === undefined || password === undefined ? undefined : { user, password };
}

function decodeBasic(authorization: string): Buffer | undefined {
  const encoded = /^Basic +([A-Za-z0-9+/]+=*)$/i.exec(authorization)?.[1];
  return encoded === undefined ? undefined : Buffer.from(encoded, 'base64');
}

function hashPair(pair: string | Uint8Array): string {
  return createHash('sha256').update(pair).digest('base64');
}
