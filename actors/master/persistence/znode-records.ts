/**
 * Persists small JSON records as children of one root znode: they are written when they change, and
 * read by the next leader.
 */
import type { AclEntry } from '#protocol/znodes/operations.ts';
import type { Write, WriteGroup } from '../../client/system/bundled-framework.ts';
import type { RecordReader } from '../../client/tree-reader.ts';

export class ZnodeRecords<Id extends string> {
  private readonly root: string;
  /** Ids whose znode exists. */
  private readonly nodes = new Set<Id>();
  /** The root is created with the first record. */
  private hasRoot = false;
  private changes = new Map<Id, object | undefined>();

  constructor(root: string) {
    this.root = root;
  }

  /** An undefined record deletes the znode. */
  set(id: Id, record: object | undefined): void {
    this.changes.set(id, record);
  }

  /** Reads the records that earlier leaders have written. One for which `onRecord` throws is skipped. */
  recover(reader: RecordReader, onRecord: (id: Id, record: unknown) => void): void {
    reader.get(this.root, (data) => {
      if (data === undefined) return;
      this.hasRoot = true;
      reader.children(this.root, (name) => {
        const id = name as Id;
        reader.get(`${this.root}/${id}`, (bytes) => {
          if (bytes === undefined) return;
          this.nodes.add(id);
          try {
            onRecord(id, JSON.parse(new TextDecoder().decode(bytes)));
          } catch (error) {
            reader.skip(`${this.root}/${id}`, error);
          }
        });
      });
    });
  }

  takeChanges(acl: AclEntry[]): readonly WriteGroup[] {
    if (this.changes.size === 0) return [];
    const { changes } = this;
    this.changes = new Map();
    return [...changes]
      .map(([id, record]) => this.buildWrites(id, record, acl))
      .filter((group) => group.length > 0);
  }

  private buildWrites(id: Id, record: object | undefined, acl: AclEntry[]): WriteGroup {
    const path = `${this.root}/${id}`;
    if (record === undefined) return this.nodes.delete(id) ? [{ op: 'delete', path }] : [];
    const data = JSON.stringify(record);
    if (this.nodes.has(id)) return [{ op: 'set', path, data }];
    this.nodes.add(id);
    const root: Write[] = this.hasRoot ? [] : [{ op: 'create', path: this.root, data: '', acl }];
    this.hasRoot = true;
    return [...root, { op: 'create', path, data, acl }];
  }
}
