/** Looks up users through the system's name service (files, LDAP, …), and caches the results. */
import { runProgram } from '../wrapper/launcher.ts';

export interface User {
  readonly uid: number;
  readonly gid: number;
  /** All groups that the user belongs to. */
  readonly groups: readonly number[];
}
export type UserLookupResult = User | { readonly failure: string };

const CACHE_TTL_MS = 60_000;
const LOOKUP_OPTIONS = { timeoutSeconds: 10 };

export class UserResolver {
  private readonly cache = new Map<string, { readonly user: User; readonly atMs: number }>();
  private readonly pending = new Map<string, Promise<UserLookupResult>>();

  find(name: string, done: (result: UserLookupResult) => void): void {
    const cache = this.cache.get(name);
    if (cache !== undefined && performance.now() - cache.atMs < CACHE_TTL_MS) {
      done(cache.user);
      return;
    }
    const pending = this.pending.get(name) ?? lookUp(name);
    this.pending.set(name, pending);
    void pending.then((result) => {
      this.pending.delete(name);
      if (!('failure' in result)) this.cache.set(name, { user: result, atMs: performance.now() });
      done(result);
    });
  }
}

async function lookUp(name: string): Promise<UserLookupResult> {
  const failed = ({ status, output }: { status: number; output: string }) => ({
    failure: `the user "${name}" could not be looked up: ${output.trim() || `status ${status}`}`,
  });
  const entry = await runProgram(['getent', 'passwd', '--', name], LOOKUP_OPTIONS);
  if (entry.status === 2) return { failure: `the user "${name}" does not exist on this agent` };
  // name:password:uid:gid:…
  const [, login, uid, gid] = /^([^:\n]+):[^:]*:(\d+):(\d+):/m.exec(entry.output) ?? [];
  if (entry.status !== 0 || login === undefined) return failed(entry);
  const member = await runProgram(['id', '-G', '--', login], LOOKUP_OPTIONS);
  const [groups] = /^\d+( \d+)*$/m.exec(member.output) ?? [];
  if (member.status !== 0 || groups === undefined) return failed(member);
  return { uid: Number(uid), gid: Number(gid), groups: groups.split(' ').map(Number) };
}
