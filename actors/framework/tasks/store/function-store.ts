/** The functions that workers have declared. A function outlasts its workers, so that calls can wait. */

import { hash } from 'node:crypto';
import { z } from 'zod';
import type { WriteGroup } from '#actors/client/system/bundled-framework.ts';
import { RecordStore } from '#actors/client/system/record-store.ts';
import type { TreeReader } from '#actors/client/tree-reader.ts';
import type { Caller } from '#actors/shared/auth/caller.ts';
import { type Holder, OwnerCounts, SharedLimit } from '#actors/shared/auth/shared-limit.ts';
import { qualifyName, toStoredName } from '#protocol/auth/owned-names.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { findClosestWord } from '#protocol/core/suggest.ts';
import { functionDeclaration } from '#protocol/tasks/calls/function-declaration.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';

const storedFunction = z.object({
  owner: z.string(),
  service: z.string(),
  /** The role of that service, which its calls have too. */
  queue: z.string(),
  declaration: functionDeclaration,
});
export type DeclaredFunction = z.output<typeof storedFunction>;

const functionLimit = new SharedLimit({
  what: 'functions',
  limit: limits.functions,
  code: 'TOO_MANY_REQUESTS',
  remedy: 'remove a service with functions that are not needed',
});
/** A suggestion costs a comparison with each name. */
const SUGGESTED_FROM_MAX = 1000;

export class FunctionStore {
  /** By qualified name. A changed function is a new object. */
  readonly all = new Map<string, DeclaredFunction>();
  private readonly records = new RecordStore<DeclaredFunction>(treePaths.functions);
  private readonly counts = new OwnerCounts();

  recover(reader: TreeReader): void {
    this.records.recoverAll(reader, (_, stored) => this.remember(storedFunction.parse(stored)));
  }

  /** Returns a function that the caller may call. Throws NO_FUNCTION, also if it may not. */
  require(reference: string, caller: Caller): DeclaredFunction {
    const found = this.all.get(toStoredName(reference, caller.name));
    if (found !== undefined && mayCall(caller, found)) return found;
    const names = this.all
      .values()
      .filter((one) => mayCall(caller, one))
      .map(({ declaration, owner }) => qualifyName(declaration.name, owner, caller.name))
      .take(SUGGESTED_FROM_MAX)
      .toArray();
    const closest =
      names.find((name) => name.startsWith(`${reference}@`)) ?? findClosestWord(reference, names);
    const remedy =
      closest === undefined
        ? `deploy a service whose "functions" export it${reference.includes('@') ? `, with ${caller.name} among its "callers"` : ''}`
        : `did you mean "${closest}"?`;
    throw new MesozooError(
      'NO_FUNCTION',
      `no worker has declared a function or workflow "${reference}" that ${caller.name} may call: ${remedy}`,
    );
  }

  /**
   * Returns why the holder cannot add that many functions. To make room, it forgets those that are
   * unused, the oldest first.
   */
  makeRoom(holder: Holder, count: number, isUsed: (key: string) => boolean): string | undefined {
    for (const [key, { owner }] of this.all) {
      if (functionLimit.hasRoom(this.counts, holder, count)) break;
      if (owner !== holder.name || isUsed(key)) continue;
      this.all.delete(key);
      this.counts.add(owner, -1);
      this.records.delete(toRecordName(key));
    }
    return functionLimit.findRefusal(this.counts, holder, count)?.message;
  }

  put(declared: DeclaredFunction): void {
    const key = getKey(declared);
    if (JSON.stringify(this.all.get(key)) === JSON.stringify(declared)) return;
    this.remember(declared);
    this.records.put(toRecordName(key), declared);
  }

  takeChanges(acl: AclEntry[]): WriteGroup[] {
    return this.records.takeChanges(acl);
  }

  private remember(declared: DeclaredFunction): void {
    const key = getKey(declared);
    if (!this.all.has(key)) this.counts.add(declared.owner, 1);
    this.all.set(key, declared);
  }
}

export function mayCall(caller: Caller, { owner, declaration }: DeclaredFunction): boolean {
  const { callers } = declaration;
  if (caller.name === owner || callers === 'all' || callers?.includes(caller.name)) return true;
  return caller.may('operate');
}

function getKey({ declaration, owner }: DeclaredFunction): string {
  return qualifyName(declaration.name, owner);
}

/** The name of a user may have characters that a znode's may not. */
function toRecordName(key: string): string {
  return hash('sha256', key).slice(0, 32);
}
