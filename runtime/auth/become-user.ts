/**
 * Permanently switches to the account and its groups. Load all modules first, because the account
 * may be unable to read them.
 */
export function becomeUser({ uid, gid }: { readonly uid: number; readonly gid: number }): void {
  (process as unknown as { initgroups(uid: number, gid: number): void }).initgroups(uid, gid);
  process.setgid!(gid);
  process.setuid!(uid);
}
