/**
 * Compares the task requests that were published with their outcomes. Each creates one task or gets
 * one error, and one with a reply subject is answered, always with the same task.
 */
import type { Violations } from '../core/violations.ts';

/** All requests with one name. They have equal bytes. */
export interface PublishRecord {
  /** How many outcomes there must be: one for each publish, or one for all with a `Nats-Msg-Id`. */
  expected: number;
  readonly isInvalid: boolean;
  readonly hasReply: boolean;
  /** The tasks in the tree. */
  readonly taskIds: Set<string>;
  /** The ids of error events. A repeated event has the same id. */
  readonly refusedIds: Set<string>;
  /** The task ids and error codes in replies. */
  readonly answers: Set<string>;
}

export function isSettled(record: PublishRecord): boolean {
  const { expected, hasReply, taskIds, refusedIds, answers } = record;
  return hasReply ? answers.size > 0 : taskIds.size + refusedIds.size >= expected;
}

/**
 * With `mayLose`, NATS or all masters have failed too. Requests may then be lost and equal ones
 * miscounted, but no other request may have two outcomes.
 */
export function checkPublishes(
  records: ReadonlyMap<string, PublishRecord>,
  mayLose: boolean,
  violations: Violations,
): void {
  for (const [name, record] of records) {
    const { expected, isInvalid, taskIds, refusedIds, answers } = record;
    const outcomes = new Set([...taskIds, ...refusedIds, ...answers]);
    const text = `${expected} × ${name} gave ${taskIds.size} tasks, ${refusedIds.size} error events and the replies [${[...answers]}]`;
    if (outcomes.size > expected && (!mayLose || expected === 1))
      violations.report('publish-not-repeated', text);
    const isWrong = taskIds.size !== (isInvalid ? 0 : expected) && outcomes.size <= expected;
    if (!mayLose && (!isSettled(record) || isWrong)) violations.report('publish-not-lost', text);
  }
}
