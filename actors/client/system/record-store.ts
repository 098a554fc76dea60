/**
 * Persists a leading master's JSON records in the znodes at and below one path. It remembers which
 * znodes exist, chooses between create and set, creates missing parents, and skips damaged records.
 * A record's name is its path relative to the store's.
 */
import type { AclEntry } from '#protocol/znodes/operations.ts';
import type { RecordReader } from '../tree-reader.ts';
import type { Write, WriteGroup } from './bundled-framework.ts';

/** The name of the store's own znode. */
export const ROOT = '';

export interface RecordFormat<Value> {
  readonly toStored?: ((value: Value) => unknown) | undefined;
  /** The data of a znode that is created only as a parent. Empty by default. */
  readonly parentData?: string;
}

export class RecordStore<Value = object> {
  /** The names of the records that could not be recovered. They stay in the tree, for repair. */
  readonly skipped = new Set<string>();
  private readonly path: string;
  private readonly format: RecordFormat<Value>;
  /** The names whose znodes are written or being written. */
  private readonly written = new Set<string>();
  /** In the order of each record's first change. Undefined stands for a deletion. */
  private readonly changes = new Map<string, Value | undefined>();

  constructor(path: string, format: RecordFormat<Value> = {}) {
    this.path = path;
    this.format = format;
  }

  getPath(name: string): string {
    return name === ROOT ? this.path : `${this.path}/${name}`;
  }

  has(name: string): boolean {
    return this.written.has(name);
  }

  /** Visits all names. */
  hasChildren(name: string): boolean {
    const prefix = `${name}/`;
    return this.written.values().some((other) => other.startsWith(prefix));
  }

  /** Reads a znode's data, and notes whether it exists. */
  readData(reader: RecordReader, name: string, done: (data?: Uint8Array) => void): void {
    reader.get(this.getPath(name), (data) => {
      if (data !== undefined) this.written.add(name);
      done(data);
    });
  }

  /** `load` validates the record. If it throws, or the data is not JSON, the record is skipped. */
  recover(
    reader: RecordReader,
    name: string,
    load: (stored: unknown) => void,
    otherwise?: { onMissing?(): void; onSkipped?(): void },
  ): void {
    this.readData(reader, name, (data) => {
      if (data === undefined) return otherwise?.onMissing?.();
      try {
        load(JSON.parse(new TextDecoder().decode(data)));
      } catch (error) {
        this.skip(reader, name, error);
        otherwise?.onSkipped?.();
      }
    });
  }

  /**
   * Calls `found` with the name of each child of the root. The root may not exist yet, because the
   * first write creates it.
   */
  list(reader: RecordReader, found: (name: string) => void): void {
    this.readData(reader, ROOT, (data) => data && reader.children(this.path, found));
  }

  /** Recovers each child of the root. */
  recoverAll<Name extends string>(
    reader: RecordReader,
    load: (name: Name, stored: unknown) => void,
  ): void {
    this.list(reader, (name) => this.recover(reader, name, (stored) => load(name as Name, stored)));
  }

  skip(reader: RecordReader, name: string, error: unknown): void {
    this.skipped.add(name);
    reader.skip(this.getPath(name), error);
  }

  put(name: string, value: Value): void {
    this.skipped.delete(name);
    this.changes.set(name, value);
  }

  delete(name: string): void {
    this.changes.set(name, undefined);
  }

  /**
   * Encodes the records now, so that none refers to a record of a later turn. With `only`,
   * deletions stay queued for a later call.
   */
  takeChanges(acl: AclEntry[], only?: 'puts'): WriteGroup[] {
    const { toStored = (value) => value } = this.format;
    const groups: WriteGroup[] = [];
    for (const [name, value] of this.changes) {
      if (value !== undefined)
        groups.push(this.buildPut(name, JSON.stringify(toStored(value)), acl));
      else if (only === 'puts') continue;
      // A record that was put and deleted between two calls has no znode to delete.
      else if (this.has(name)) groups.push(this.buildDelete(name));
      this.changes.delete(name);
    }
    return groups;
  }

  /** For a caller that groups its writes itself. The result must be sent. */
  buildPut(name: string, data: string, acl: AclEntry[]): Write[] {
    const path = this.getPath(name);
    if (this.has(name)) return [{ op: 'set', path, data }];
    // This comes before the parent is looked up, because the root is its own parent.
    this.written.add(name);
    const parent = getParentName(name);
    const { parentData = '' } = this.format;
    const parents = this.has(parent) ? [] : this.buildPut(parent, parentData, acl);
    return [...parents, { op: 'create', path, data, acl }];
  }

  /** Like `buildPut`. Returns no write if the znode does not exist. */
  buildDelete(name: string): Write[] {
    return this.written.delete(name) ? [{ op: 'delete', path: this.getPath(name) }] : [];
  }
}

/** The root is its own parent. */
export function getParentName(name: string): string {
  const slash = name.lastIndexOf('/');
  return slash < 0 ? ROOT : name.slice(0, slash);
}
