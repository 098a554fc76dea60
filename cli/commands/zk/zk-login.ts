/**
 * The credentials of a `zk` command. NATS does not tell a coord who has sent a request, so the
 * command presents the user's mesozoo password. That is how an operator passes every ACL.
 */
import { getClaimedOwner } from '#protocol/auth/logins.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';

type AuthFields = { auth?: { scheme: 'digest'; auth: string }[] };

/** Returns `user:password`, unless the connection has no login of a mesozoo user. */
export function findLoginSecret({ login }: Connection): string | undefined {
  return login && getClaimedOwner(login) && `${login.user}:${login.password}`;
}

/** Calls `send` with the field `auth`, which has `--auth` and the user's login. */
export async function sendWithAuth<Reply>(
  connection: Connection,
  auth: string | undefined,
  send: (fields: AuthFields) => Promise<Reply>,
): Promise<Reply> {
  const loginSecret = findLoginSecret(connection);
  try {
    return await send(toAuthFields(auth, loginSecret));
  } catch (error) {
    const isDenied = error instanceof MesozooError && error.code === 'NO_AUTH';
    if (!isDenied || loginSecret !== undefined || connection.owner !== LOCAL_USER) throw error;
    // `local` has connected anonymously, or with a login of an external NATS server or of Docker
    // Compose. The leading master knows its password.
    const reply = await connection.call('user.password', {}).catch(() => Promise.reject(error));
    return send(toAuthFields(auth, `${reply.name}:${reply.password}`));
  }
}

/** A coord uses the first login, so `--auth system:SECRET` must come before the user's own. */
function toAuthFields(...secrets: (string | undefined)[]): AuthFields {
  const auth = secrets.flatMap((auth) => (auth ? [{ scheme: 'digest' as const, auth }] : []));
  return auth.length === 0 ? {} : { auth };
}
