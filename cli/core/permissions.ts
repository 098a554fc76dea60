/**
 * A permission check for commands that only subscribe. NATS would reject the subscription silently,
 * and the command would hang.
 */
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';

/** The user `local` is always an operator, so that case needs no leading master. */
export async function isOperator({ owner, call }: Connection): Promise<boolean> {
  if (owner === LOCAL_USER) return true;
  return (await call('user.get', {})).isOperator;
}
