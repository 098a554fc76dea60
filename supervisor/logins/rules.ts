/** Whom an account of this machine may be, and when connections without credentials end. */
import type { Users } from '../../actors/client/watches/known-users.ts';
import { LOCAL_USER, USER_NAME } from '../../protocol/auth/owners.ts';
import { MesozooError } from '../../protocol/core/errors.ts';
import type { MachineAccount } from './accounts.ts';

export interface Asking {
  readonly account: MachineAccount;
  /** It has started the cluster, and can read all its secrets anyway. */
  readonly isStarter: boolean;
  /** As whom it asks, if it says so: a task names its owner. */
  readonly wanted: string | undefined;
}

/** The owner, who may be no user yet; undefined: it goes without credentials. Throws AUTH_FAILED. */
export function ownerOfAccount(
  { account, isStarter, wanted }: Asking,
  users: Users,
  isAnonymousOn: boolean,
): string | undefined {
  if (isStarter && (wanted ?? LOCAL_USER) === LOCAL_USER) return LOCAL_USER;
  const name = wanted === undefined || wanted === LOCAL_USER ? account.name : wanted;
  const record = users.get(name);
  if (record === undefined) {
    if (isStarter || name !== account.name)
      refuse(`MESOZOO_OWNER names ${JSON.stringify(name.slice(0, 80))}, who is no user`);
    // A service, or a task of the one person here, is no second person.
    if (isAnonymousOn && (wanted === LOCAL_USER || !account.isHuman)) return undefined;
    if (name === LOCAL_USER || !USER_NAME.test(name))
      refuse(`no user can be called as the account ${name} is: ask an operator for a login`);
    return name;
  }
  if (record.isRemoved)
    refuse(`the user ${name} was removed: an operator lets him in again with "mesozoo user add"`);
  if (isStarter) return name;
  const isOfAccount = (user: { account: string }) =>
    user.account === account.name || user.account === String(account.uid);
  if (!isOfAccount(record))
    refuse(`the user ${name} has the account ${record.account}, and this is ${account.name}`);
  if (name !== account.name && [...users.values()].filter(isOfAccount).length > 1)
    refuse(`several users have the account ${account.name}, so it proves none: give a password`);
  return name;
}

/** A user whose tasks run here under another account, in words: one of them could connect as `local`. */
export function whoElseRunsTasks(
  users: Users,
  accounts: readonly MachineAccount[],
  ownUid: number,
): string | undefined {
  const others = new Set(
    accounts.filter(({ uid }) => uid !== ownUid).flatMap(({ name, uid }) => [name, String(uid)]),
  );
  // One who was removed too: he must not come back as `local`.
  const [name] = [...users].find(([, { account }]) => others.has(account)) ?? [];
  return name && `the user ${name} has an account here`;
}

function refuse(why: string): never {
  throw new MesozooError('AUTH_FAILED', why);
}
