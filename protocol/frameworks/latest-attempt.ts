/**
 * An attempt's id is `<task>.<when>.<number>`. A master that has forgotten an attempt knows what stands for its task, and
 * asks the agent for the latest one: `<task>.latest`, which is no attempt's id.
 */
import type { AttemptId } from '../core/ids.ts';

const LATEST = '.latest';

export function latestAttemptOf(task: string): AttemptId {
  return `${task}${LATEST}` as AttemptId;
}

/** Which of those that are known is meant; any other id means itself. */
export function findAttempt(asked: AttemptId, known: Iterable<string>): AttemptId {
  if (!asked.endsWith(LATEST)) return asked;
  const beginning = asked.slice(0, 1 - LATEST.length);
  let latest: string = asked;
  // The time has as many digits in all of them.
  for (const id of known)
    if (id.startsWith(beginning) && (latest === asked || id > latest)) latest = id;
  return latest as AttemptId;
}
