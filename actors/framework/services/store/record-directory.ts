/** Persists JSON records as the children of one znode, in the leading master's fenced multis. */
import type { ZodType } from 'zod';
import type { WriteGroup } from '#actors/client/system/bundled-framework.ts';
import type { TreeReader } from '#actors/client/tree-reader.ts';
import { assert } from '#protocol/core/errors.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';

export class RecordDirectory<Value> {
  /** Whether the parent znode exists. It is created with the first record, and never deleted. */
  exists = false;
  /** The names of the records that could not be recovered. They stay in the tree, for repair. */
  readonly skipped = new Set<string>();
  private readonly path: string;
  private readonly toStored: (value: Value) => unknown;
  private readonly fromStored: (stored: never) => Value;
  /** The names whose znodes are written or being written. */
  private readonly written = new Set<string>();
  private readonly puts = new Map<string, Value>();
  private readonly deletes = new Set<string>();

  constructor(
    path: string,
    toStored: (value: Value) => unknown = (value) => value,
    fromStored: (stored: never) => Value = (stored) => stored,
  ) {
    this.path = path;
    this.toStored = toStored;
    this.fromStored = fromStored;
  }

  /** Queues the reads of all records. The returned list is complete when the reader is done. */
  read(reader: TreeReader, schema: ZodType, getName: (value: Value) => string): Value[] {
    const values: Value[] = [];
    reader.get(this.path, (parent) => {
      this.exists = parent !== undefined;
      if (!this.exists) return;
      reader.children(this.path, (name) =>
        reader.get(`${this.path}/${name}`, (data) => {
          this.written.add(name);
          try {
            const stored: unknown = JSON.parse(new TextDecoder().decode(data));
            schema.parse(stored);
            const value = this.fromStored(stored as never);
            assert(getName(value) === name, `it is the record of ${getName(value)}`);
            values.push(value);
          } catch (error) {
            this.skip(reader, name, error);
          }
        }),
      );
    });
    return values;
  }

  skip(reader: TreeReader, name: string, error: unknown): void {
    this.skipped.add(name);
    reader.skip(`${this.path}/${name}`, error);
  }

  put(name: string, value: Value): void {
    this.skipped.delete(name);
    this.puts.set(name, value);
    this.deletes.delete(name);
  }

  delete(name: string): void {
    this.puts.delete(name);
    if (this.written.has(name)) this.deletes.add(name);
  }

  /** Encodes the records now, so that none refers to a record of a later turn. */
  takePuts(acl: AclEntry[]): WriteGroup[] {
    const groups: WriteGroup[] = [];
    for (const [name, value] of this.puts) {
      if (!this.exists) groups.push([{ op: 'create', path: this.path, data: encode({}), acl }]);
      this.exists = true;
      const znode = { path: `${this.path}/${name}`, data: encode(this.toStored(value)) };
      groups.push([
        this.written.has(name) ? { op: 'set', ...znode } : { op: 'create', ...znode, acl },
      ]);
      this.written.add(name);
    }
    this.puts.clear();
    return groups;
  }

  takeDeletes(): WriteGroup[] {
    const names = [...this.deletes];
    for (const name of names) this.written.delete(name);
    this.deletes.clear();
    return names.map((name) => [{ op: 'delete', path: `${this.path}/${name}` }]);
  }
}

function encode(value: unknown): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(value));
}
