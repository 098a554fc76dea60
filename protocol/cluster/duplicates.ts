/**
 * How the refusal of a second host or server with one identity is reported
 * (docs/design/hosts.md#copies).
 */

import { type Checked, matching, record, text } from '../core/checks.ts';
import { MesozooError } from '../core/errors.ts';
import { createMasterWarning, formatProblem, type Problem } from './problems.ts';

const LOCATION_LENGTH_MAX = 320;

/** Tells people which machine is meant. */
export const location = matching(new RegExp(`^[ -~]{0,${LOCATION_LENGTH_MAX}}$`));

/** `name` is such as "host n2" or "coord-1". */
export const duplicateReport = record({ name: text(256), holder: location, refused: location });
export type DuplicateReport = Checked<typeof duplicateReport>;

/** The parts may come from an untrusted host, and end up on terminals. */
export function formatLocation({ hostname, ip }: { hostname: string; ip?: string | undefined }) {
  const whole = ip === undefined ? hostname : `${hostname} (${ip})`;
  return whole.replace(/[^ -~]/g, '?').slice(0, LOCATION_LENGTH_MAX);
}

export function describeDuplicate({ name, holder, refused }: DuplicateReport): Problem {
  return createMasterWarning(`copy/${name.replaceAll(' ', '/')}`, {
    message: `${name} is already running on ${holder}, so its copy on ${refused} was refused`,
    remedy:
      'give that machine an empty data directory of its own, and add it to the cluster again. If it is the original, keep its data, stop the other one, and start it again',
  });
}

export function createDuplicateError(report: DuplicateReport): MesozooError {
  return new MesozooError('DUPLICATE_IDENTITY', formatProblem(describeDuplicate(report)));
}
