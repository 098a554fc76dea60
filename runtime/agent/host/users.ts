/** Looks up users through the system's name service (files, LDAP, …), and caches the results. */
import type { Obstacle } from '#protocol/agents/prerequisites.ts';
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
const LOOKUP_OPTIONS = { timeoutSeconds: 10 };

export class UserResolver {
  private readonly cache = new Map<string, { readonly user: User; readonly atMs: number }>();
  private readonly pending = new Map<string, Promise<UserLookupResult>>();
  private readonly lookUp: typeof lookUp;

  constructor(nameService = lookUp) {
    this.lookUp = nameService;
  }

  /** For a task that already runs as the account: its checks and steps need no name service. */
  findKnown(name: string, done: (result: UserLookupResult) => void): void {
    const known = this.cache.get(name);
    if (known === undefined) this.find(name, done);
    else done(known.user);
  }

  find(name: string, done: (result: UserLookupResult) => void): void {
    const cache = this.cache.get(name);
    if (cache !== undefined && performance.now() - cache.atMs < CACHE_TTL_MS) {
      done(cache.user);
      return;
    }
    const pending = this.pending.get(name) ?? this.lookUp(name);
    this.pending.set(name, pending);
    void pending.then((result) => {
      this.pending.delete(name);
      if (!('failure' in result)) this.cache.set(name, { user: result, atMs: performance.now() });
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

async function lookUp(name: string): Promise<UserLookupResult> {
  const failed = ({ status, output }: { status: number; output: string }) => {
    const cause = status === TIMED_OUT ? 'the name service does not answer' : output.trim();
    return toFailure(`the user "${name}" could not be looked up: ${cause || `status ${status}`}`);
  };
  const entry = await runProgram(['getent', 'passwd', '--', name], LOOKUP_OPTIONS);
  if (entry.status === 2) return toFailure(`the user "${name}" does not exist on this agent`, true);
  // name:password:uid:gid:…
  const [, login, uid, gid] = /^([^:\n]+):[^:]*:(\d+):(\d+):/m.exec(entry.output) ?? [];
  if (entry.status !== 0 || login === undefined) return failed(entry);
  const member = await runProgram(['id', '-G', '--', login], LOOKUP_OPTIONS);
  const [groups] = /^\d+( \d+)*$/m.exec(member.output) ?? [];
  if (member.status !== 0 || groups === undefined) return failed(member);
  return { uid: Number(uid), gid: Number(gid), groups: groups.split(' ').map(Number) };
}
