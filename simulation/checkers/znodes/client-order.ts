/**
 * Checks ordering as the clients observe it: a session's private counter increases by one, a
 * session's reads are monotonic, and a linearizable operation sees every write that any client had
 * acknowledged before it was invoked.
 */

import type { Violations } from '../../core/violations.ts';
import type { History } from '../../records/znode-history.ts';

export function checkClientOrder(history: History, violations: Violations): void {
  for (const entry of history.entries) {
    const { outcome, version, path, session } = entry;
    if (outcome !== 'ok' || version === undefined) continue;
    const label = `${entry.operation} of ${path} by ${session}`;
    if (entry.versionExpected !== undefined && version !== entry.versionExpected)
      violations.report(
        'session-order',
        `${label} returned version ${version} instead of ${entry.versionExpected}`,
      );
    const isWrite = entry.operation === 'set' || entry.operation === 'multi';
    if (isWrite ? version <= entry.versionBefore : false)
      violations.report(
        'linearizable-reads',
        `${label} created version ${version}, but ${entry.versionBefore} had been acknowledged before it was invoked`,
      );
    if (entry.operation !== 'get') continue;
    if (entry.linearizable && version < entry.versionBefore)
      violations.report(
        'linearizable-reads',
        `${label} returned version ${version}, but ${entry.versionBefore} had been acknowledged before it was invoked`,
      );
    if (version < entry.sessionVersionBefore)
      violations.report(
        'session-order',
        `${label} returned version ${version}, but the session had seen ${entry.sessionVersionBefore}`,
      );
  }
}
