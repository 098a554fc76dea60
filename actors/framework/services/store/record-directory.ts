/** The store for one kind of the services' records, each of which contains its own name. */
import type { ZodType } from 'zod';
import type { WriteGroup } from '#actors/client/system/bundled-framework.ts';
import { RecordStore, ROOT } from '#actors/client/system/record-store.ts';
import type { TreeReader } from '#actors/client/tree-reader.ts';
import { assert } from '#protocol/core/errors.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';

export class RecordDirectory<Value> extends RecordStore<Value> {
  private readonly fromStored: (stored: never) => Value;

  constructor(
    path: string,
    toStored?: (value: Value) => unknown,
    fromStored: (stored: never) => Value = (stored) => stored,
  ) {
    super(path, { toStored, parentData: '{}' });
    this.fromStored = fromStored;
  }

  /** Whether the parent znode exists. It is created with the first record, and never deleted. */
  get exists(): boolean {
    return this.has(ROOT);
  }

  /** Queues the reads of all records. The returned list is complete when the reader is done. */
  read(reader: TreeReader, schema: ZodType, getName: (value: Value) => string): Value[] {
    const values: Value[] = [];
    this.recoverAll(reader, (name, stored) => {
      schema.parse(stored);
      const value = this.fromStored(stored as never);
      assert(getName(value) === name, `it is the record of ${getName(value)}`);
      values.push(value);
    });
    return values;
  }

  /** Leaves the deletions. Each write is a group, so that a record can be deferred on its own. */
  takePuts(acl: AclEntry[]): WriteGroup[] {
    return this.takeChanges(acl, 'puts').flatMap((group) => group.map((write) => [write]));
  }
}
