/** Yields the operations of a slot that changed the znode tree, with multis flattened. */

import { decodeEntry, decodeOperation } from '#actors/coord/znodes/testing/codecs.ts';
import type { ZnodeOperation } from '#protocol/znodes/operations.ts';
import type { AppliedSlot } from './log-oracle.ts';

export function* appliedOperations(slot: AppliedSlot): Generator<ZnodeOperation> {
  for (const operations of appliedRequests(slot)) yield* operations;
}

/** Yields the operations of each multi together. */
export function* appliedRequests({
  value,
  applied,
}: AppliedSlot): Generator<readonly ZnodeOperation[]> {
  if (typeof value === 'string') return;
  const { operations } = decodeEntry(value);
  for (const [index, bytes] of operations.entries()) {
    const outcome = applied[index];
    if (outcome === undefined || outcome.repeat || outcome.result.kind === 'error') continue;
    const { body } = decodeOperation(bytes);
    if (body.kind === 'multi') yield body.operations;
    else if (body.kind === 'create' || body.kind === 'set' || body.kind === 'delete') yield [body];
  }
}
