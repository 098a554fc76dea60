/** Release 1.0's state znode: every task has one, with all fields and without its launches. */
import { encodeRecord } from '#protocol/core/codec.ts';
import type { Task } from './task.ts';
import { toStateNode } from './task-codec.ts';

export function encodeEarlierTaskState(task: Task): Uint8Array {
  return encodeRecord(toStateNode(task));
}
