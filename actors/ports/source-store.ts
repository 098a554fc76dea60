/**
 * One master's store of the objects of sources (docs/design/sources.md#packs). Its operations hash,
 * compress, encrypt and wait for the disk, so they run outside the actor, in the order of the calls.
 */
import type { ErrorBody } from '#protocol/core/errors.ts';
import type { Compression } from '#protocol/sources/source-api.ts';

export interface SourceName {
  readonly owner: string;
  readonly id: string;
}
export interface SourceSize {
  readonly files: number;
  readonly bytes: number;
}

/** `hashes` and `missing` are concatenated hashes. A `pack` is encrypted, and fits into a message. */
export interface SourceOperations {
  findMissing(request: { owner: string; hashes: Uint8Array }): Uint8Array;
  /** `pack` has the new objects, if any. `missing` has those that the batch refers to. */
  put(request: { owner: string; batch: Uint8Array; compression: Compression }): {
    missing: Uint8Array;
    pack: Uint8Array | undefined;
  };
  /** Stores all objects of a source with these text files, and returns its id. */
  create(request: { owner: string; files: Readonly<Record<string, string>> }): string;
  /** Stores a pack from another master. */
  importPack(request: { pack: Uint8Array }): void;
  /** Returns a pack with some of these objects, unless the store has none of them. */
  exportPack(request: { owner: string; hashes: Uint8Array }): Uint8Array | undefined;
  /** A size means that the source is valid, complete and durable. */
  verify(request: SourceName): SourceSize | { missing: Uint8Array };
  /** Returns undefined if the source is incomplete. Throws NOT_ALLOWED for an object of another. */
  read(
    request: SourceName & { hashes: Uint8Array },
  ): { batch: Uint8Array; count: number } | undefined;
  /**
   * Starts to delete what is neither in one of `kept`, nor in a source that is verified meanwhile,
   * nor recently stored. With `isThorough`, it also rewrites packs that have little garbage.
   */
  beginSweep(request: { kept: readonly SourceName[]; isThorough: boolean }): void;
  /** Does a bounded part of the sweep, and returns whether more remains. */
  continueSweep(request: object): boolean;
}
export type SourceOperation = keyof SourceOperations;
export type SourceRequest<Name extends SourceOperation> = Parameters<SourceOperations[Name]>[0];
export type SourceResult<Name extends SourceOperation> = ReturnType<SourceOperations[Name]>;

export interface StoredAmount {
  readonly bytes: number;
  readonly objects: number;
}

export type SourceOutcome<Name extends SourceOperation = SourceOperation> = (
  | { readonly value: SourceResult<Name> }
  | { readonly error: ErrorBody }
) & {
  /** The owners whose amounts have changed since the previous outcome. */
  readonly amounts: ReadonlyMap<string, StoredAmount>;
  /** Since then the store has found a pack damaged, so a verified source may be incomplete. */
  readonly hasLostObjects: boolean;
};

export interface SourceStore {
  /** True while nothing was ever stored, so that a cluster without sources needs no thread. */
  readonly isUnused: boolean;
  /** `done` is called once, asynchronously. */
  run<Name extends SourceOperation>(
    name: Name,
    request: SourceRequest<Name>,
    done: (outcome: SourceOutcome<Name>) => void,
  ): void;
}

/** Returns a store that passes each outcome through `input`. */
export function wrapSourceStore(
  store: SourceStore,
  input: (call: () => void) => void,
): SourceStore {
  return {
    get isUnused() {
      return store.isUnused;
    },
    run: (name, request, done) => store.run(name, request, (outcome) => input(() => done(outcome))),
  };
}
