/** Small records of the master, each in a znode of its own below one root: written when they change, read by the next leader. */
import type { AclEntry } from '../../../protocol/znodes/operations.ts';
import type { TreeReader } from '../../client/tree-reader.ts';
import type { Write, WriteGroup } from '../../shared/scheduler/bundled.ts';

export class TreeRecords<Id extends string> {
  private readonly root: string;
  /** Those that the tree has a znode of. */
  private readonly nodes = new Set<Id>();
  /** Trees of before do not have it. */
  private hasRoot = false;
  private changes = new Map<Id, object | undefined>();

  constructor(root: string) {
    this.root = root;
  }

  /** Undefined: it is not there any more. */
  set(id: Id, record: object | undefined): void {
    this.changes.set(id, record);
  }

  /** Asks for what a former leader has left. */
  recover(
    reader: Pick<TreeReader, 'get' | 'children'>,
    take: (id: Id, record: unknown) => void,
    unreadable: (id: Id, error: unknown) => void,
  ): void {
    reader.get(this.root, (data) => {
      if (data === undefined) return;
      this.hasRoot = true;
      reader.children(this.root, (name) => {
        const id = name as Id;
        reader.get(`${this.root}/${id}`, (bytes) => {
          if (bytes === undefined) return;
          this.nodes.add(id);
          try {
            take(id, JSON.parse(new TextDecoder().decode(bytes)));
          } catch (error) {
            // No master writes that: somebody with the system's secret did. It stays where it is.
            unreadable(id, error);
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
      .map(([id, record]) => this.writesOf(id, record, acl))
      .filter((group) => group.length > 0);
  }

  private writesOf(id: Id, record: object | undefined, acl: AclEntry[]): WriteGroup {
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
