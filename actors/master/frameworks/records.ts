/** The frameworks as the tree has them: `/mesozoo/frameworks/<id>`, above what each has launched. */
import type { AclEntry } from '../../../protocol/znodes/operations.ts';
import { treePaths } from '../../../protocol/znodes/paths.ts';
import type { Write, WriteGroup } from '../../shared/scheduler/bundled.ts';
import { encodeFramework, type Framework, type FrameworkNode } from './framework.ts';

/** As the tree has a framework: not at all, with or without the znode above its launches. */
type InTree = 'nothing' | 'record' | 'recordAndLaunches' | 'dropped';

export interface FrameworkWrites {
  readonly records: Iterable<WriteGroup>;
  readonly ends: Iterable<WriteGroup>;
}

export class FrameworkRecords {
  private readonly inTree = new Map<Framework, InTree>();
  private dirty = new Set<Framework>();

  recovered(framework: Framework, { over }: FrameworkNode): void {
    this.inTree.set(framework, over ? 'record' : 'recordAndLaunches');
  }

  changed(framework: Framework): void {
    this.dirty.add(framework);
  }

  /** Torn down, and the tree has nothing of it but its record. */
  isOver(framework: Framework): boolean {
    return framework.isTornDown && this.inTree.get(framework) === 'record';
  }

  /** Of one that is over: the record goes too. */
  drop(framework: Framework): void {
    this.inTree.set(framework, 'dropped');
    this.dirty.add(framework);
  }

  /**
   * What is launched stands below the records: these are written before the changes of the launches, and the ends of
   * frameworks after them.
   */
  takeChanges(acl: AclEntry[]): FrameworkWrites {
    const changes = [...this.dirty];
    this.dirty = new Set();
    // Decided now: by the time it is written, launches of later turns may have gone.
    const isOver = (framework: Framework) =>
      framework.isTornDown &&
      framework.isEmpty &&
      this.inTree.get(framework) === 'recordAndLaunches';
    return {
      records: this.recordsOf(
        changes.filter((framework) => !isOver(framework)),
        acl,
      ),
      ends: this.endsOf(changes.filter(isOver)),
    };
  }

  private *recordsOf(changes: readonly Framework[], acl: AclEntry[]): Generator<WriteGroup> {
    for (const framework of changes) {
      const path = treePaths.framework(framework.id);
      const before = this.inTree.get(framework) ?? 'nothing';
      if (before === 'dropped') {
        this.inTree.delete(framework);
        yield [{ op: 'delete', path }];
        continue;
      }
      const data = encodeFramework(framework, before !== 'recordAndLaunches');
      const record: Write =
        before === 'nothing' ? { op: 'create', path, data, acl } : { op: 'set', path, data };
      if (!framework.isTornDown && before !== 'recordAndLaunches') {
        this.inTree.set(framework, 'recordAndLaunches');
        const launches = treePaths.launches(framework.id);
        yield [record, { op: 'create', path: launches, data: '', acl }];
      } else {
        if (before === 'nothing') this.inTree.set(framework, 'record');
        yield [record];
      }
    }
  }

  private *endsOf(over: readonly Framework[]): Generator<WriteGroup> {
    for (const framework of over) {
      this.inTree.set(framework, 'record');
      yield [
        { op: 'delete', path: treePaths.launches(framework.id) },
        {
          op: 'set',
          path: treePaths.framework(framework.id),
          data: encodeFramework(framework, true),
        },
      ];
    }
  }
}
