/** For commands that only listen: NATS would refuse a user in silence, and he would wait for ever. */
import { LOCAL_USER } from '../../protocol/auth/owners.ts';
import type { UserReplies } from '../../protocol/auth/user-api.ts';
import type { Connection } from '../../runtime/nats/client-connection.ts';

/** `local` needs no leader to know it. */
export async function isOperator({ owner, ask, subjects }: Connection): Promise<boolean> {
  if (owner === LOCAL_USER) return true;
  return (await ask<UserReplies['get']>(subjects.user('get'), {}, { repeatable: true })).isOperator;
}
