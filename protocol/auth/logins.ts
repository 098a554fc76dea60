/** Under which name a user logs in at NATS, and whose a login is. No schemas here: every command loads this file. */
import { LOCAL_USER } from './owners.ts';

/** The same holds for NATS and for HTTP Basic. */
export interface Login {
  readonly user: string;
  readonly password: string;
}

/** The login of connections without credentials, where there are such. */
export const ANONYMOUS = 'anonymous';

const TAKEN_NAMES: readonly string[] = ['coord', 'master', 'agent', 'client', ANONYMOUS];

/** His name; with a `~` before it where the cluster has a login of that name itself. */
export function loginNameOf(owner: string): string {
  return TAKEN_NAMES.includes(owner) ? `~${owner}` : owner;
}

/**
 * Whom a login claims to be, by the form of the passwords that the cluster makes (actors/shared/auth/user-password.ts). Undefined
 * for any other: a role's, or one of somebody else's server.
 */
export function claimedOwnerOf({ user, password }: Login): string | undefined {
  return /^u_[0-9a-f]{40}$/.test(password) ? user.replace(/^~/, '') : undefined;
}

/** On whose subjects a connection asks. */
export function ownerOfLogin(login: Login | undefined): string {
  return (login && claimedOwnerOf(login)) ?? LOCAL_USER;
}
