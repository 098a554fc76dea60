/** The token of an invitation (public): `mz1.SECRET.KEY@HOST:PORT`, one word for a shell where HOST is no IPv6 address. */
import { MesozooError } from '../core/errors.ts';

export interface InvitationToken {
  /** 16 random bytes in base64url. */
  readonly secret: string;
  /** SHA-256 of the public key (SPKI) that every door of the cluster shows, in base64url. */
  readonly key: string;
  readonly host: string;
  readonly port: number;
}

const TOKEN = /^mz1\.([\w-]{22})\.([\w-]{43})@([A-Za-z0-9.:_-]{1,253}):(\d{1,5})$/;

export function tokenOf({ secret, key, host, port }: InvitationToken): string {
  return `mz1.${secret}.${key}@${host}:${port}`;
}

/** Throws BAD_ARGUMENT, which repeats nothing of the text. */
export function readToken(text: string): InvitationToken {
  const [, secret, key, host, port] = TOKEN.exec(text.trim()) ?? [];
  if (!secret || !key || !host || !(Number(port) >= 1 && Number(port) <= 65_535))
    throw new MesozooError(
      'BAD_ARGUMENT',
      'that is no whole invitation (mz1.….…@HOST:PORT): copy it again from "mesozoo invite"',
    );
  return { secret, key, host, port: Number(port) };
}
