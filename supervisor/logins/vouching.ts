/**
 * Decides for whom an agent-only host may vouch, and derives the logins that it gets. This runs on
 * the hosts with a coord or master, and believes nothing about an account but its name
 * (docs/design/access.md#hosts-that-vouch-for-accounts).
 */
import type { Users } from '#actors/client/watches/known-users.ts';
import { hasGrant } from '#actors/shared/auth/caller.ts';
import { filterGrants } from '#actors/shared/auth/grants.ts';
import { derivePassword } from '#actors/shared/auth/user-password.ts';
import { isRoot } from '#protocol/auth/accounts.ts';
import { type Login, toAccountLoginName } from '#protocol/auth/logins.ts';
import type { Grant, UserRecord } from '#protocol/auth/user-api.ts';
import type { NatsLogin } from '#protocol/nats/nats-config.ts';
import { vouchedPermissions } from '#protocol/nats/permissions.ts';
import { DEFAULT_CLUSTER } from '#runtime/nats/cluster-name.ts';
import type { HostAccount } from './accounts.ts';

/** What the host registry says about trust. */
export interface AccountTrust {
  /** The nonce of each trusted host, by its id. */
  readonly nonces: ReadonlyMap<string, string>;
  /** The accounts that run a coord or master, or the tasks of `local`. */
  readonly clusterAccounts: readonly string[];
}

export interface VouchingFacts extends AccountTrust {
  readonly users: Users;
  readonly grants: readonly Grant[];
  /** The accounts of this server's host. */
  readonly accounts: readonly HostAccount[];
}

type User = Pick<UserRecord, 'account' | 'groups'>;

/** Returns a function that says why no host may vouch for a user, if so. */
export function createVouchingRule({ users, grants, accounts, clusterAccounts }: VouchingFacts) {
  // A cluster's uid without a name goes by its digits. So a name that is no account here is refused
  // for whatever that uid would be.
  const find = (name: string) =>
    accounts.find((each) => each.name === name) ?? accounts.find(({ uid }) => uid === Number(name));
  // An account may have several names, and directory services ignore their case.
  const identify = (account: string) => find(account)?.uid ?? account.toLowerCase();
  const describePrivilege = (name: string, { groups }: User) => {
    const own = filterGrants(grants, name, groups);
    if (hasGrant(own, 'operate')) return 'is an operator';
    return hasGrant(own, 'docker')
      ? 'has the permission "docker", which amounts to root'
      : undefined;
  };
  const reasons = new Map<string | number, string>();
  for (const [name, user] of users) {
    const privilege = user.isRemoved ? undefined : describePrivilege(name, user);
    if (privilege !== undefined)
      reasons.set(identify(user.account), `has the account of ${name}, who ${privilege}`);
  }
  for (const account of clusterAccounts)
    reasons.set(identify(account), "has the cluster's own account");
  return (name: string, user: User): string | undefined => {
    if (isRoot(user.account) || find(user.account)?.isHuman === false)
      return `has the system account ${user.account}`;
    return describePrivilege(name, user) ?? reasons.get(identify(user.account));
  };
}

/** The password is not the user's own, and ends with the host's nonce. `digest` is `system:<secret>`. */
export function deriveVouchedLogin(
  digest: string,
  [hostId, hostNonce]: readonly [string, string],
  [name, { account, nonce }]: readonly [string, UserRecord],
): Login {
  return {
    user: toAccountLoginName(name, account, hostId),
    password: derivePassword(digest, name, `${nonce} on ${hostId} ${hostNonce}`),
  };
}

export function listVouchedLogins(digest: string, facts: VouchingFacts): NatsLogin[] {
  if (facts.nonces.size === 0) return [];
  const findRefusal = createVouchingRule(facts);
  return [...facts.users.keys()].sort().flatMap((name) => {
    const user = facts.users.get(name)!;
    if (user.isRemoved || findRefusal(name, user) !== undefined) return [];
    const permissions = vouchedPermissions(DEFAULT_CLUSTER, name);
    return [...facts.nonces].map((host) => ({
      ...deriveVouchedLogin(digest, host, [name, user]),
      permissions,
    }));
  });
}
