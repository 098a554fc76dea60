/** The rules that map a Unix account to a user. */
import type { Users } from '#actors/client/watches/known-users.ts';
import { LOCAL_USER, USER_NAME } from '#protocol/auth/owners.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { HostAccount } from './accounts.ts';

export interface LoginRequest {
  readonly account: HostAccount;
  /** The account started the cluster, so it can read all its secrets anyway. */
  readonly isStarter: boolean;
  /** The user that the client asks to act as. A task passes its owner. */
  readonly requestedOwner: string | undefined;
}

/**
 * Returns the user to log in as, who may not exist yet, or undefined if the client should connect
 * anonymously. Throws AUTH_FAILED.
 */
export function resolveOwner(
  { account, isStarter, requestedOwner }: LoginRequest,
  users: Users,
  isAnonymousOn: boolean,
): string | undefined {
  if (isStarter && (requestedOwner ?? LOCAL_USER) === LOCAL_USER) return LOCAL_USER;
  const name =
    requestedOwner === undefined || requestedOwner === LOCAL_USER
      ? findOwnUser(account, users)
      : requestedOwner;
  const record = users.get(name);
  if (record === undefined) {
    if (isStarter || name !== account.name)
      refuse(`MESOZOO_OWNER is ${JSON.stringify(name.slice(0, 80))}, which is not a user`);
    // With `--anonymous on`, a service account or a task of `local` needs no user of its own.
    if (isAnonymousOn && (requestedOwner === LOCAL_USER || !account.isHuman)) return undefined;
    if (name === LOCAL_USER || !USER_NAME.test(name))
      refuse(
        `the account name ${name} is not a valid user name: ask an operator to run "mesozoo user add NAME --account '${name}'"`,
      );
    return name;
  }
  if (record.isRemoved) refuseRemoved(name);
  if (isStarter) return name;
  const isOfAccount = (user: { account: string }) => user.account === account.name;
  if (!isOfAccount(record))
    refuse(
      `the user ${name} has the account ${record.account}, but this process runs as ${account.name}`,
    );
  if (name !== account.name && [...users.values()].filter(isOfAccount).length > 1)
    refuse(
      `several users share the account ${account.name}, so it identifies none of them: log in with a password`,
    );
  return name;
}

/** An account such as `DOMAIN\ada` cannot name its user, so an operator has to add one. */
function findOwnUser({ name }: HostAccount, users: Users): string {
  if (USER_NAME.test(name)) return name;
  return [...users].find(([, user]) => user.account === name && !user.isRemoved)?.[0] ?? name;
}

export function refuseRemoved(name: string): never {
  refuse(`the user ${name} was removed: an operator can restore access with "mesozoo user add"`);
}

export function refuse(message: string): never {
  throw new MesozooError('AUTH_FAILED', message);
}
