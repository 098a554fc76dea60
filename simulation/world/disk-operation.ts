/** An operation in the queue of a simulated disk. */
import type { StorageFailure } from '#actors/ports/actor.ts';
import { assert } from '#protocol/core/errors.ts';

export type Operation = { readonly saved: (failure?: StorageFailure) => void } & (
  | {
      readonly kind: 'write';
      readonly name: string;
      /** Undefined for an append. */
      readonly at: number | undefined;
      readonly pieces: readonly Uint8Array[];
    }
  | { readonly kind: 'replace'; readonly name: string; readonly content: Uint8Array }
  | { readonly kind: 'remove'; readonly name: string }
  | { readonly kind: 'rename'; readonly from: string; readonly to: string }
);

export function listFileNames(operation: Operation): readonly string[] {
  return operation.kind === 'rename' ? [operation.from, operation.to] : [operation.name];
}

export function checkName(name: string): void {
  const isName = name !== '' && !name.includes('/') && !name.startsWith('.');
  assert(isName, `invalid file name: ${JSON.stringify(name)}`);
}
