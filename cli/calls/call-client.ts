/** Implements `call` and `result` of the client. */

import { MesozooError } from '#protocol/core/errors.ts';
import { CallBatcher } from './call-batcher.ts';
import { CallError } from './call-error.ts';
import type { Call, CallClient, CallOptions, RequestScope } from './call-types.ts';
import { ResultWaiter } from './result-waiter.ts';

export function createCallClient(write: RequestScope, read: RequestScope): CallClient {
  const batcher = new CallBatcher(write);
  const waiter = new ResultWaiter(read);
  return {
    call: (called: string | { readonly name: string }, input?: unknown, options?: CallOptions) =>
      batcher.add(typeof called === 'string' ? called : called.name, input, options) as Promise<
        Call<never>
      >,
    async result(call, options) {
      const id = typeof call === 'object' ? call.taskId : String(call);
      const summary = await waiter.wait(id, options);
      if (summary.redacted)
        throw new MesozooError(
          'NOT_ALLOWED',
          `call ${summary.number} belongs to another user, and so does its result`,
        );
      if (summary.state !== 'TASK_FINISHED') throw new CallError(summary);
      return summary.result as never;
    },
  };
}
