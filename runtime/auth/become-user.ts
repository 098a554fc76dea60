import type { User } from '../agent/processes/linux/users.ts';

/** For good, with the account's groups. Only when all modules are loaded: the account may not be allowed to read them. */
export function becomeUser({ uid, gid }: Pick<User, 'uid' | 'gid'>): void {
  (process as unknown as { initgroups(uid: number, gid: number): void }).initgroups(uid, gid);
  process.setgid!(gid);
  process.setuid!(uid);
}
