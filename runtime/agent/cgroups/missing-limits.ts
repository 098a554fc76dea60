/** The files in which an agent tells `mesozoo doctor` which limits it cannot enforce, and why. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { succeeds, tryReadText } from '../../basics/try-read.ts';

const FILES = {
  limits: 'missing-limits.txt',
  lending: 'missing-lending.txt',
  engine: 'engine.txt',
};
type Subject = keyof typeof FILES;

/** `data` is the agent's directory. `text` is empty if the agent enforces all limits. */
export function writeMissingLimits(data: string, text: string, subject: Subject = 'limits'): void {
  // An agent must start on a full disk. Its log has the same text.
  succeeds(() => writeFileSync(join(data, FILES[subject]), text));
}

/** Returns undefined if no agent of this release has started in `data`. */
export function readMissingLimits(data: string, subject: Subject = 'limits'): string | undefined {
  return tryReadText(join(data, FILES[subject]));
}
