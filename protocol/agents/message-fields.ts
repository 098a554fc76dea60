/** Validators for the field types that the messages between masters and agents share. */

import { location } from '../cluster/duplicates.ts';
import {
  type Check,
  check,
  integer,
  isMap,
  list,
  matching,
  numberIn,
  oneOf,
  optional,
  record,
  refine,
  text,
} from '../core/checks.ts';
import type { AgentId, AttemptId, Epoch, MasterId, TaskId } from '../core/ids.ts';
import { limits } from '../core/limits.ts';
import {
  isCustomName,
  listCustomNames,
  type Resources,
  scalarNames,
} from '../resources/resources.ts';
import { markerFilePattern } from '../tasks/spec/task-info.ts';

// Ids are used as subject tokens and file names.
export const agentId = matching<AgentId>(/^[A-Za-z0-9_-]{1,128}$/);
export const masterId = matching<MasterId>(/^[A-Za-z0-9_-]{1,128}$/);
/** `<taskId>.<submission>.<number>`. */
export const attemptId = matching<AttemptId>(
  /^[A-Za-z0-9][A-Za-z0-9_-]{0,127}(\.[A-Za-z0-9]{1,16}){1,2}$/,
);
export const topic = matching<TaskId>(/^[A-Za-z0-9][A-Za-z0-9_-]{0,127}$/);
export const requestId = text(128);
export const token = matching(/^[A-Za-z0-9_-]{0,64}$/);
export const markerFileName = matching(markerFilePattern);
export const epoch = integer<Epoch>();
export const number = integer(1);
export const milliseconds = numberIn(0, Number.MAX_SAFE_INTEGER);
/** A wall time, up to the maximum of a JavaScript Date. */
export const timestampMs = numberIn(0, 8.64e15);
export const amount = numberIn(0, limits.memMiBMax);
export const longText = text(64 * 1024);
export const requestText = text(limits.taskRequestBytes);
export const execOutput = text(limits.execOutputBytes);

export const volumeId = matching(/^\w{1,63}-[0-9a-f]{16}$/);
export const messageData = text(limits.executorMessageBytes);
export const moveId = matching(/^[0-9a-f]{16}$/);

/**
 * Tells apart the agents that have one id, because a disk was copied (docs/design/hosts.md#copies).
 * A master names the addressee, and an agent itself.
 */
export const incarnation = optional(token);

/** An incarnation that wants to register in place of another. */
export const newcomer = record({ incarnation: token, location });

/** It is printed on terminals. */
export const reasonText = refine(text(limits.agentReasonCharacters), (one) => !/\p{Cc}/u.test(one));

/** An `AgentFault`. */
export const agentFault = record({
  scope: oneOf(['host', 'gpus'] as const),
  reason: reasonText,
  sinceMs: timestampMs,
});

export function batchOf<Item>(item: Check<Item>): Check<readonly Item[]> {
  return refine(list(item), (items) => items.length <= limits.agentBatchItems);
}

const PORT_MAX = 65_535;
export const resources: Check<Resources> = check((value) => {
  if (!isMap(value) || !Array.isArray(value.ports)) return false;
  for (const name of scalarNames) if (!amount(value[name])) return false;
  for (const name of listCustomNames(value as Resources))
    if (!isCustomName(name) || !amount(value[name])) return false;
  return arePorts(value.ports);
});

/** Checks that the ranges ascend and do not overlap. */
function arePorts(ranges: readonly unknown[]): boolean {
  let before = -1;
  for (const range of ranges) {
    if (!Array.isArray(range) || range.length !== 2) return false;
    const [first, last] = range as unknown[];
    if (!Number.isSafeInteger(first) || !Number.isSafeInteger(last)) return false;
    if ((first as number) <= before || (last as number) < (first as number)) return false;
    before = last as number;
  }
  return before <= PORT_MAX;
}
