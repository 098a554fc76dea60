/**
 * Permanently switches to the account, in a process that was started with `buildForkOptions` and so
 * has its groups already. Load all modules first, because the account may be unable to read them.
 */
export function becomeUser({ uid }: { readonly uid: number }): void {
  process.setuid!(uid);
}
