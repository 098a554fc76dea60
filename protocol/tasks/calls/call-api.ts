/** The public endpoints that only calls and functions have. */

import { z } from 'zod';
import { auditFrequent, defineEndpoint, replyType } from '../../core/endpoint.ts';
import { limits } from '../../core/limits.ts';
import { jsonValue } from './call-request.ts';
import type { FunctionDeclaration } from './function-declaration.ts';

export interface FunctionView extends Omit<FunctionDeclaration, 'workflow'> {
  readonly isWorkflow?: true | undefined;
  readonly owner: string;
  /** The service whose worker has last declared it. */
  readonly service: string;
  /** The workers that take its calls now. */
  readonly workers: number;
  /** Its calls that wait for a worker. */
  readonly queued: number;
}

const idempotencyKey = z.string().min(1).max(256);

export const callEndpoints = {
  'task.submitCalls': defineEndpoint({
    description:
      'Submits calls that differ only in their input and key: all of them, or none. It can be repeated.',
    request: z
      .strictObject({
        call: z
          .looseObject({ function: z.string() })
          .describe('A request of `task.submit`, without `input` and `idempotencyKey`'),
        calls: z
          .array(
            z.strictObject({
              input: jsonValue.optional(),
              idempotencyKey: idempotencyKey.optional(),
            }),
          )
          .min(1)
          .max(limits.callsPerRequest),
        idempotencyKey: idempotencyKey
          .optional()
          .describe('One key for the whole request, which is cheaper than one for each call'),
      })
      .refine(
        ({ calls, idempotencyKey: common }) =>
          calls.every((one) => (one.idempotencyKey === undefined) !== (common === undefined)),
        'give either one idempotencyKey for the request, or one for each call',
      ),
    /** In the order of `calls`. */
    reply: replyType<{ calls: { taskId: string; number: number }[] }>(),
    permission: 'object',
    audit: ({ call }) => auditFrequent(call.function),
    webUi: false,
    maxBytes: limits.submissionBytes,
  }),
  'task.functions': defineEndpoint({
    description: 'Lists the functions that the caller may call, in pages.',
    request: z.strictObject({
      after: z.string().max(400).optional().describe('The last `name@owner` of the previous page'),
    }),
    reply: replyType<{ functions: FunctionView[]; more: boolean }>(),
    permission: 'user',
    audit: 'none',
    webUi: true,
  }),
};
