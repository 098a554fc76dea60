/**
 * The endpoints on which an agent asks the leader what it may delete
 * (docs/design/tasks.md#retention).
 */

import { z } from 'zod';
import { defineEndpoint, replyType } from '../core/endpoint.ts';
import { limits } from '../core/limits.ts';
import { EVICTIONS_MAX, type UseReply } from '../tasks/in-use.ts';

export const clockReport = z.object({
  wallMs: z.number(),
  isProven: z.boolean(),
  isRelayed: z.boolean().optional(),
});
export const numberRanges = z.array(z.tuple([z.int(), z.int()]).readonly()).readonly();

export const useEndpoints = {
  'agent.request.use': defineEndpoint({
    description: 'Tells an agent the trusted time, and whose output and artifacts are in use.',
    request: z.strictObject({
      agentId: z.string().max(256),
      signature: z.string().max(64).describe("Of `agentId`, with the key of the agent's host"),
      keptMs: z.number().min(0).describe('For how long the agent keeps files after their last use'),
      clock: clockReport.optional().describe("The agent's time, unless it doubts its clock"),
      evicted: z
        .array(z.int().min(0))
        .max(EVICTIONS_MAX)
        .describe(
          'The tasks whose artifacts an agent of release 1.5 has deleted for lack of space',
        ),
    }),
    reply: replyType<UseReply>(),
    permission: 'agent',
    audit: 'none',
    webUi: false,
  }),
  'agent.request.images': defineEndpoint({
    description: 'Tells an agent which of its images a task, schedule or kept version needs.',
    request: z.strictObject({
      names: z
        .array(z.string())
        .max(limits.listPage)
        .describe('Ids, and names with a tag or digest'),
    }),
    reply: replyType<{ readonly needed: readonly string[] }>(),
    permission: 'agent',
    audit: 'none',
    webUi: false,
  }),
};
