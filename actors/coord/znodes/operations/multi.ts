/**
 * Executes a multi atomically and in order; each operation sees the effects of the previous ones.
 */
import { limits } from '#protocol/core/limits.ts';
import type { OperationResult, ZnodeOperation } from '#protocol/znodes/operations.ts';
import { failure, multiFailure } from '../codec/result-codec.ts';
import { costsUs, type Steps } from '../model/steps.ts';
import { type Context, NO_EVENTS } from './context.ts';
import { writeZnode } from './writes.ts';

export function* writeMulti(
  context: Context,
  operations: readonly ZnodeOperation[],
): Steps<OperationResult> {
  if (!context.isLarge && operations.length > limits.tcpMultiOperations)
    return failure(
      'PAYLOAD_TOO_LARGE',
      `a multi has at most ${limits.tcpMultiOperations} operations`,
    );
  if (!context.isLarge && countBytes(operations) > limits.multiBytes)
    return failure('PAYLOAD_TOO_LARGE', `a multi has at most ${limits.multiBytes} bytes`);
  const results: OperationResult[] = [];
  context.tree.begin();
  for (const [index, operation] of operations.entries()) {
    const result = writeZnode(context, operation);
    if (result.kind === 'error') {
      yield* context.tree.rollBack();
      context.events = NO_EVENTS;
      return multiFailure(result.error, index, operations.length);
    }
    results.push(result);
    if (context.unfinished !== undefined) yield* context.unfinished;
    yield costsUs.operation;
  }
  yield* context.tree.commit();
  return { kind: 'multi', results };
}

function countBytes(operations: readonly ZnodeOperation[]): number {
  let bytes = 0;
  for (const operation of operations) {
    bytes += operation.path.length;
    if (operation.kind === 'create' || operation.kind === 'set')
      bytes += operation.data?.length ?? 0;
  }
  return bytes;
}
