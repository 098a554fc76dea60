import { userInfo } from 'node:os';

/**
 * Returns the account name of this process, or its uid if it has no name, as in a container with an
 * arbitrary uid.
 */
export function getCurrentAccount(): string {
  try {
    return userInfo().username;
  } catch {
    return String(process.getuid?.());
  }
}
