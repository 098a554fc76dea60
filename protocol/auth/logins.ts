/**
 * Maps between user names and NATS logins. This file loads no schemas, because every command
 * imports it.
 */
import { LOCAL_USER } from './owners.ts';

/** Valid for both NATS and HTTP Basic authentication. */
export interface Login {
  readonly user: string;
  readonly password: string;
}

/** The login of connections without credentials, if they are allowed. */
export const ANONYMOUS = 'anonymous';

const RESERVED_NAMES: readonly string[] = ['coord', 'master', 'agent', 'client', ANONYMOUS];

/** Returns the user name, prefixed with `~` if it collides with one of the cluster's own logins. */
export function toLoginName(owner: string): string {
  return RESERVED_NAMES.includes(owner) ? `~${owner}` : owner;
}

/**
 * Returns the user that a login claims to be, if its password has the format that the cluster
 * generates (actors/shared/auth/user-password.ts). Returns undefined for a role's login or one of
 * an external NATS server.
 */
export function getClaimedOwner({ user, password }: Login): string | undefined {
  return /^u_[0-9a-f]{40}$/.test(password) ? user.replace(/^\w*~/, '') : undefined;
}

/** Returns the owner whose subjects a connection with this login uses. */
export function getLoginOwner(login: Login | undefined): string {
  return (login && getClaimedOwner(login)) ?? LOCAL_USER;
}

/**
 * Returns a login name that states the user's account. If NATS accepts it, a client knows that the
 * user is its own. `hostId` is that of a host that vouches for the account.
 */
export function toAccountLoginName(owner: string, account: string, hostId?: string): string {
  const host = hostId === undefined ? '' : `host_${hostId.replaceAll('-', '_')}_`;
  const bytes = [...new TextEncoder().encode(account)];
  return `${host}A${bytes.map((byte) => byte.toString(16).padStart(2, '0')).join('')}~${owner}`;
}

/** Whether a host has obtained the login by vouching for an account. It is valid only for NATS. */
export function isVouched(login: Login | undefined): boolean {
  return /^host_\w+~/.test(login?.user ?? '');
}
