/** Looks up users through the system's name service (files, LDAP, …), and caches the results. */

import { BoundedMap } from '#actors/shared/bounded-map.ts';
import type { Obstacle } from '#protocol/agents/prerequisites.ts';
import type { AccountId } from '#protocol/auth/accounts.ts';
import { limits } from '#protocol/core/limits.ts';
import { getCurrentAccount } from '../../auth/current-account.ts';
import { buildLookupArgs, NOT_FOUND_STATUS } from '../../auth/passwd.ts';
import { runProgram } from '../wrapper/launcher.ts';

export interface User {
  readonly uid: number;
  readonly gid: number;
  /** All groups that the user belongs to. */
  readonly groups: readonly number[];
}
export type UserLookupResult = User | { readonly failure: string; readonly obstacle: Obstacle };

/** Short, because a task that starts without the name service cannot look up its own account. */
const CACHE_TTL_MS = 5_000;
/** The status of a program that SIGALRM has ended. */
const TIMED_OUT = 142;
/** A status of getent(1). */
const UNKNOWN_DATABASE = 1;
const LOOKUP_OPTIONS = { timeoutSeconds: 10 };

export class UserResolver {
  private readonly cache = new BoundedMap<
    AccountId,
    { readonly user: User; readonly atMs: number }
  >(limits.users);
  private readonly pending = new Map<AccountId, Promise<UserLookupResult>>();
  private readonly lookUp: typeof lookUp;

  constructor(nameService = lookUp) {
    this.lookUp = nameService;
  }

  /** For a task that already runs as the account: its checks and steps need no name service. */
  findKnown(account: AccountId, done: (result: UserLookupResult) => void): void {
    const known = this.cache.get(account);
    if (known === undefined) this.find(account, done);
    else done(known.user);
  }

  find(account: AccountId, done: (result: UserLookupResult) => void): void {
    const cache = this.cache.get(account);
    if (cache !== undefined && performance.now() - cache.atMs < CACHE_TTL_MS) {
      done(cache.user);
      return;
    }
    const pending = this.pending.getOrInsertComputed(account, () => this.lookUp(account));
    void pending.then((result) => {
      this.pending.delete(account);
      if (!('failure' in result))
        this.cache.set(account, { user: result, atMs: performance.now() });
      done(result);
    });
  }
}

/** Returns the ids by which wrapper.pl switches to another account; empty for the agent's own. */
export function formatOwner(user: User | undefined): string {
  if (user === undefined || user.uid === process.getuid?.()) return '';
  return [user.uid, user.gid, ...user.groups].join(' ');
}

function toFailure(failure: string, isMissing?: true): UserLookupResult {
  return { failure, obstacle: { kind: 'account', message: failure, isMissing } };
}

async function lookUp(account: AccountId): Promise<UserLookupResult> {
  const failed = ({ status, output }: { status: number; output: string }) => {
    const cause = status === TIMED_OUT ? 'the name service does not answer' : output.trim();
    return toFailure(
      `the user "${account}" could not be looked up: ${cause || `status ${status}`}`,
    );
  };
  // The agent's own account needs no entry, as in a container with an arbitrary uid.
  if (account === process.getuid!() || account === getCurrentAccount())
    return { uid: process.getuid!(), gid: process.getgid!(), groups: process.getgroups!() };
  const entry = await runProgram(['perl', ...buildLookupArgs(account)], LOOKUP_OPTIONS);
  if (entry.status === NOT_FOUND_STATUS) {
    // Whoever may choose a uid may choose any account, and so also one whose name is that number.
    if (typeof account === 'number') return lookUp(String(account));
    return toFailure(`the user "${account}" does not exist on this agent`, true);
  }
  // name:password:uid:gid:…
  const [, name, uid, gid] = /^([^:\n]+):[^:]*:(\d+):(\d+):/m.exec(entry.output) ?? [];
  if (entry.status !== 0 || name === undefined) return failed(entry);
  // A directory service may ignore case or know aliases, so that "ROOT" finds root.
  if (typeof account === 'string' && name !== account)
    return toFailure(`the user "${account}" does not exist on this agent, only "${name}"`, true);
  // Unlike `id`, this takes its argument only as a name. It prints the name, and the other groups.
  let member = await runProgram(['getent', 'initgroups', '--', name], LOOKUP_OPTIONS);
  let line = member.output
    .split('\n')
    .find((each) => each.startsWith(name))
    ?.slice(name.length);
  // Only glibc's getent has that database. `id` tries the name first, and we know that it exists.
  if (member.status === UNKNOWN_DATABASE) {
    member = await runProgram(['id', '-G', '--', name], LOOKUP_OPTIONS);
    line = /^\d+( \d+)*$/m.exec(member.output)?.[0];
  }
  if (member.status !== 0 || line === undefined) return failed(member);
  const groups = new Set([gid, ...(line.match(/\d+/g) ?? [])]);
  return { uid: Number(uid), gid: Number(gid), groups: [...groups].map(Number) };
}
