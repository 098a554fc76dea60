/** Looks users up as the system does (files, LDAP, …), and remembers the answer for a while. */
import { runProgram } from '../wrapper/launcher.ts';

export interface User {
  readonly uid: number;
  readonly gid: number;
  /** All that it is a member of. */
  readonly groups: readonly number[];
}
export type UserAnswer = User | { readonly failure: string };

const REMEMBERED_MS = 60_000;
const PATIENCE = { timeoutSeconds: 10 };

export class Users {
  private readonly known = new Map<string, { readonly user: User; readonly atMs: number }>();
  private readonly asked = new Map<string, Promise<UserAnswer>>();

  find(name: string, done: (answer: UserAnswer) => void): void {
    const known = this.known.get(name);
    if (known !== undefined && performance.now() - known.atMs < REMEMBERED_MS) {
      done(known.user);
      return;
    }
    const asked = this.asked.get(name) ?? lookUp(name);
    this.asked.set(name, asked);
    void asked.then((answer) => {
      this.asked.delete(name);
      if (!('failure' in answer)) this.known.set(name, { user: answer, atMs: performance.now() });
      done(answer);
    });
  }
}

async function lookUp(name: string): Promise<UserAnswer> {
  const failed = ({ status, output }: { status: number; output: string }) => ({
    failure: `the user "${name}" could not be looked up: ${output.trim() || `status ${status}`}`,
  });
  const entry = await runProgram(['getent', 'passwd', '--', name], PATIENCE);
  if (entry.status === 2) return { failure: `the user "${name}" does not exist on this agent` };
  // name:password:uid:gid:…
  const [, login, uid, gid] = /^([^:\n]+):[^:]*:(\d+):(\d+):/m.exec(entry.output) ?? [];
  if (entry.status !== 0 || login === undefined) return failed(entry);
  const member = await runProgram(['id', '-G', '--', login], PATIENCE);
  const [groups] = /^\d+( \d+)*$/m.exec(member.output) ?? [];
  if (member.status !== 0 || groups === undefined) return failed(member);
  return { uid: Number(uid), gid: Number(gid), groups: groups.split(' ').map(Number) };
}
