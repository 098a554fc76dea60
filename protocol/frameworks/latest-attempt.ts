/**
 * An alias for a task's latest attempt. Attempt ids have the form `<task>.<time>.<number>`. A
 * master that no longer knows an attempt asks the agent for `<task>.latest`, which is never a real
 * attempt id.
 */
import type { AttemptId } from '../core/ids.ts';

const LATEST = '.latest';

export function buildLatestAttemptId(task: string): AttemptId {
  return `${task}${LATEST}` as AttemptId;
}

/** Resolves the alias among the known attempt ids. Any other id is returned unchanged. */
export function findAttempt(requested: AttemptId, known: Iterable<string>): AttemptId {
  if (!requested.endsWith(LATEST)) return requested;
  const prefix = requested.slice(0, 1 - LATEST.length);
  let latest: string = requested;
  // String comparison works, because the time has a fixed width.
  for (const id of known)
    if (id.startsWith(prefix) && (latest === requested || id > latest)) latest = id;
  return latest as AttemptId;
}
