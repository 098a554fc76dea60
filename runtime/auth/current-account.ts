import { spawnSync } from 'node:child_process';
import { homedir, userInfo } from 'node:os';
import { type AccountName, ROOT_ACCOUNT } from '#protocol/auth/accounts.ts';
import { tryRead } from '../basics/try-read.ts';
import { buildLookupArgs } from './passwd.ts';

const LOOKUP_TIMEOUT_MS = 10_000;

/** Remembered, because the lookup blocks while a name service is slow. */
let known: { readonly uid: number; readonly username: string } | undefined;
const substituteNames = new Map<number, AccountName>();

/** Returns the account name of this process. That is `root` if and only if its uid is 0. */
export function getCurrentAccount(): AccountName {
  const uid = process.geteuid?.() ?? -1;
  if (uid === 0) return ROOT_ACCOUNT;
  if (known?.uid !== uid) known = tryRead(() => userInfo());
  if (known !== undefined && known.username !== ROOT_ACCOUNT) return known.username;
  if (!substituteNames.has(uid)) substituteNames.set(uid, chooseSubstituteName(uid));
  return substituteNames.get(uid)!;
}

/**
 * A uid without a name, as in a container with an arbitrary uid, goes by its digits. But if these
 * are the name of another account, that account would count as ours: its tasks would run under our
 * uid, and it could run images. We then take a name that no account can have.
 */
function chooseSubstituteName(uid: number): AccountName {
  return hasAccountNamed(String(uid)) ? `uid:${uid}` : String(uid);
}

/** Blocks while the name service is slow, and returns false if it does not answer. */
export function hasAccountNamed(name: AccountName): boolean {
  const options = { stdio: 'ignore', timeout: LOOKUP_TIMEOUT_MS } as const;
  return spawnSync('perl', buildLookupArgs(name), options).status === 0;
}

/** Returns `/`, as Docker does, if HOME is not set and the uid has no account. */
export function getHomeDirectory(): string {
  return tryRead(homedir) ?? '/';
}
