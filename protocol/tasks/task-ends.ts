/** The request and the reply of `mz.task.ends`. */
import { z } from 'zod';
import { limits } from '../core/limits.ts';
import type { TaskEvent } from './task-views.ts';

export const endsRequest = z.strictObject({
  after: z
    .string()
    .regex(
      /^(now|oldest|\d{12}-[0-9a-f]{1,32})$/,
      'expected "now", "oldest", or the position of an end or of an earlier reply',
    )
    .default('now')
    .describe('The `position` of an end or of an earlier reply, or `now`, or `oldest`'),
  owner: z
    .string()
    .optional()
    .describe("Only this owner's tasks; default: your own, or all for an operator"),
  limit: z.int().min(1).max(limits.listPage).default(100).describe('Maximum number of ends'),
  timeoutSeconds: z
    .number()
    .min(0)
    .max(60)
    .default(0)
    .describe("How long to wait if there is no end yet; set the client's timeout slightly higher"),
});

/** The event of a final state. A task that is requeued ends again, at another position. */
export interface TaskEnd extends TaskEvent {
  readonly position: string;
}

export interface EndsReply {
  /** In commit order. */
  readonly ends: readonly TaskEnd[];
  /** The `after` of the next request. It also advances over the ends of other owners. */
  readonly position: string;
  /** Whether further ends exist already. This can be true although `ends` is empty. */
  readonly more: boolean;
}
