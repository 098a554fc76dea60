import { userInfo } from 'node:os';

/** Of this process: its name, or its number where it has none, as in a container that was given any. */
export function ownAccount(): string {
  try {
    return userInfo().username;
  } catch {
    return String(process.getuid?.());
  }
}
