/**
 * Checks that sequential znode names are unique, and that a session's names increase in request
 * order.
 */
import type { Violations } from '../../core/violations.ts';
import type { History } from '../../records/znode-history.ts';

export function checkSequentialOrder(history: History, violations: Violations): void {
  const owners = new Map<string, string>();
  const last = new Map<string, string>();
  for (const { createdPath, path, session } of history.entries) {
    // Skip creates that are not sequential: they get the requested name.
    if (createdPath === undefined || createdPath === path) continue;
    const report = (text: string) => violations.report('sequential-order', text);
    const owner = owners.get(createdPath);
    if (owner !== undefined) report(`${createdPath} was returned to both ${owner} and ${session}`);
    owners.set(createdPath, session);
    const key = `${session} ${path}`;
    const before = last.get(key);
    if (before !== undefined && owner === undefined && createdPath < before)
      report(`${session} received ${createdPath} after ${before}`);
    last.set(key, createdPath);
  }
}
