/** The messages between the replicas of the history. */

import { z } from 'zod';
import { clockReport, numberRanges } from '#protocol/agents/use-api.ts';
import type { MasterId } from '#protocol/core/ids.ts';
import { taskStates } from '#protocol/tasks/task-states.ts';

const text = z.string();
const number = z.number();
const from = text.regex(/^[\w-]+$/).transform((id) => id as MasterId);
const watermark = z.object({ epoch: number, upTo: number, untilMs: number });
const key = z.object({
  epoch: number,
  serial: number,
  id: text,
  state: z.enum(taskStates),
  digest: text,
  keyUntilMs: number,
});
const task = key.extend({
  number,
  position: number,
  endedAtMs: number,
  array: text,
  name: text,
  queue: text,
  owner: text,
  agentId: text,
  body: text,
  isCompacted: z.literal(true).optional(),
});
const bytes = z.custom<Uint8Array>((value) => value instanceof Uint8Array);
const block = z.object({ epoch: number, serial: number, header: text, keys: bytes, data: bytes });
export const message = z.discriminatedUnion('type', [
  z.object({
    type: z.literal('has'),
    from,
    watermarks: z.array(watermark).readonly(),
    tasks: number,
    compactedTasks: number.optional(),
    /** See watermarks.ts. */
    oldDigest: number.optional(),
    oldUnfetched: number.optional(),
    bytes: number,
    calls: number.optional(),
    callBytes: number.optional(),
    writeError: text.optional(),
    clock: clockReport.optional(),
    use: z
      .object({
        epoch: number,
        /** The last record that the leader had numbered when it made this report. */
        serial: number,
        nowMs: number,
        inUse: numberRanges,
        /** The part of `inUse` that live work refers to now. It keeps blocks beyond their time. */
        live: numberRanges.optional(),
        /** Only release 1.5 reads this. */
        compacts: z.boolean().optional(),
      })
      .optional(),
    damaged: z.array(text).readonly().optional(),
  }),
  z.object({ type: z.literal('repair'), record: z.union([task, key]) }),
  z.object({ type: z.literal('repairBlock'), block }),
  z.object({ type: z.literal('fetch'), from, epoch: number, after: number }),
  z.object({
    type: z.literal('records'),
    after: number,
    watermark,
    records: z.array(z.union([task, key])),
    blocks: z.array(block).optional(),
  }),
]);
export type Message<Type = string> = Extract<z.output<typeof message>, { type: Type }>;
export type ReplicaStatus = Message<'has'>;
export type UseReport = NonNullable<ReplicaStatus['use']>;
