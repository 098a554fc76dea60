import { homedir, userInfo } from 'node:os';
import { tryRead } from '../basics/try-read.ts';

/** Remembered, because the lookup blocks while a name service is slow. */
let known: { readonly uid: number; readonly username: string } | undefined;

/**
 * Returns the account name of this process, or its uid if it has no name, as in a container with an
 * arbitrary uid.
 */
export function getCurrentAccount(): string {
  try {
    if (known === undefined || known.uid !== process.geteuid?.()) known = userInfo();
    return known.username;
  } catch {
    return String(process.getuid?.());
  }
}

/** Returns `/`, as Docker does, if HOME is not set and the uid has no account. */
export function getHomeDirectory(): string {
  return tryRead(homedir) ?? '/';
}
