/** The file in which an agent tells `mesozoo doctor` which limits it cannot enforce, and why. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const FILE = 'missing-limits.txt';

/** `data` is the agent's directory. `text` is empty if the agent enforces all limits. */
export function writeMissingLimits(data: string, text: string): void {
  try {
    writeFileSync(join(data, FILE), text);
  } catch {
    // An agent must start on a full disk. Its log has the same text.
  }
}

/** Returns undefined if no agent of this release has started in `data`. */
export function readMissingLimits(data: string): string | undefined {
  try {
    return readFileSync(join(data, FILE), 'utf8');
  } catch {
    return undefined;
  }
}
