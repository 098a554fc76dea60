/**
 * Encodes ended calls as a *block* of the history (docs/design/calls.md#blocks). Its rows are
 * encrypted. Its header is in the clear, and says which calls it has without reading them.
 */

import type { Random } from '#actors/ports/actor.ts';
import type { BlockRecord } from '#actors/ports/history-store.ts';
import type { Seal } from '#actors/shared/auth/seal.ts';
import { limits } from '#protocol/core/limits.ts';
import type { TaskState } from '#protocol/tasks/task-states.ts';
import { CallEncoder } from '../model/call-codec.ts';
import { type Call, getFunctionName } from '../model/calls.ts';
import { FINGERPRINT_BYTES, toFingerprint } from './key-table.ts';
import { type NumberSet, toNumberSet } from './number-set.ts';

/** Reading one call decompresses its whole block, in about half a millisecond. */
export const BLOCK_CALLS = 512;
const BLOCK_LENGTH = 384 * 1024;
const DISTINCT_VALUES_MAX = 16;

/** The values that the calls of a block have. A list is omitted if it would be long. */
export interface BlockValues {
  readonly states: readonly TaskState[];
  readonly functions?: readonly string[] | undefined;
  readonly names?: readonly string[] | undefined;
  readonly queues?: readonly string[] | undefined;
  readonly agentIds?: readonly string[] | undefined;
}

export interface BlockHeader {
  readonly owner: string;
  readonly calls: number;
  /** The trusted time after which the block is deleted, unless live work refers to a call. */
  readonly untilMs: number;
  /** The rows are in this order. */
  readonly numbers: NumberSet;
  /** The calls that have not ended as TASK_FINISHED. */
  readonly unsuccessful?: NumberSet | undefined;
  /** The numbers of the calls' ends, by the term in which they were given. */
  readonly ends: readonly (NumberSet & { readonly term: string })[];
  readonly firstSubmittedAtMs: number;
  readonly firstEndedAtMs: number;
  readonly lastEndedAtMs: number;
  readonly values: BlockValues;
}

export interface EncodedBlock extends Omit<BlockRecord, 'epoch' | 'serial'> {
  /** The first of the given calls, which are in the block. */
  readonly calls: readonly Call[];
  /** In characters, before compression. */
  readonly length: number;
}

export function getRetentionMs({ request }: Call): number {
  return 1000 * (request.retentionSeconds ?? limits.callRetentionSeconds);
}

/** `sorted` are ended calls of one owner and retention, by ascending number. */
export function encodeBlock(
  sorted: readonly Call[],
  { seal, random, nowMs }: { readonly seal: Seal; readonly random: Random; readonly nowMs: number },
): EncodedBlock {
  const encoder = new CallEncoder();
  const calls: Call[] = [];
  for (const task of sorted) {
    encoder.addRow(task, true);
    if (calls.push(task) === BLOCK_CALLS || encoder.length >= BLOCK_LENGTH) break;
  }
  return {
    header: JSON.stringify(buildHeader(calls, nowMs)),
    keys: encodeKeys(calls),
    data: encoder.finish(seal, random),
    calls,
    length: encoder.length,
  };
}

function buildHeader(calls: readonly Call[], nowMs: number): BlockHeader {
  const listDistinct = <Value>(get: (task: Call) => Value) => {
    const values = new Set<Value>();
    let previous: Value | undefined;
    for (const task of calls) {
      const value = get(task);
      if (value !== previous && values.add(value).size > DISTINCT_VALUES_MAX) return undefined;
      previous = value;
    }
    return [...values];
  };
  const ends = new Map<string, number[]>();
  const unsuccessful: number[] = [];
  for (const task of calls) {
    if (task.chart.state !== 'TASK_FINISHED') unsuccessful.push(task.order);
    for (const { number, term } of task.ends ?? [])
      if (number !== undefined) ends.getOrInsertComputed(term!, () => []).push(number);
  }
  const endTimes = calls.map(({ endedAtMs }) => endedAtMs!);
  return {
    owner: calls[0]!.owner,
    calls: calls.length,
    // The retention counts from now, because an end time may come from another host's clock.
    untilMs: nowMs + getRetentionMs(calls[0]!),
    numbers: toNumberSet(calls.map(({ order }) => order)),
    unsuccessful: unsuccessful.length === 0 ? undefined : toNumberSet(unsuccessful),
    ends: Array.from(ends, ([term, all]) => ({ term, ...toNumberSet(all.sort((a, b) => a - b)) })),
    firstSubmittedAtMs: Math.min(...calls.map(({ submittedAtMs }) => submittedAtMs)),
    firstEndedAtMs: Math.min(...endTimes),
    lastEndedAtMs: Math.max(...endTimes),
    values: {
      states: listDistinct(({ chart }) => chart.state)!,
      functions: listDistinct(({ request }) => getFunctionName(request)!),
      names: listDistinct(({ request }) => request.name),
      queues: listDistinct(({ request }) => request.queue),
      agentIds: listDistinct(({ attempt }) => attempt?.agentId ?? ''),
    },
  };
}

function encodeKeys(calls: readonly Call[]): Uint8Array {
  const keyed = calls.filter(({ request }) => request.idempotencyKey !== undefined);
  const keys = Buffer.alloc(keyed.length * FINGERPRINT_BYTES);
  for (const [index, { id }] of keyed.entries())
    keys.writeUIntBE(toFingerprint(id)!, index * FINGERPRINT_BYTES, FINGERPRINT_BYTES);
  return keys;
}
