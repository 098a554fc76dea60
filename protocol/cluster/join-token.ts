/**
 * The join token (public format): `mz1.SECRET.KEY@HOST:PORT`. It needs no shell quoting unless HOST
 * is an IPv6 address.
 */
import { MesozooError } from '../core/errors.ts';

export interface JoinToken {
  /** 16 random bytes in base64url. */
  readonly secret: string;
  /**
   * SHA-256 of the public key (SPKI) that every join server of the cluster presents, in base64url.
   */
  readonly key: string;
  readonly host: string;
  readonly port: number;
}

const TOKEN = /^mz1\.([\w-]{22})\.([\w-]{43})@([A-Za-z0-9.:_-]{1,253}):(\d{1,5})$/;

export function formatJoinToken({ secret, key, host, port }: JoinToken): string {
  return `mz1.${secret}.${key}@${host}:${port}`;
}

/** Throws BAD_ARGUMENT, without quoting the token. */
export function parseJoinToken(text: string): JoinToken {
  const [, secret, key, host, port] = TOKEN.exec(text.trim()) ?? [];
  if (!secret || !key || !host || !(Number(port) >= 1 && Number(port) <= 65_535))
    throw new MesozooError(
      'BAD_ARGUMENT',
      'the join token is incomplete (expected mz1.….…@HOST:PORT): copy it again from "mesozoo host invite"',
    );
  return { secret, key, host, port: Number(port) };
}
