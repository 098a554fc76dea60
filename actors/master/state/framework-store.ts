/**
 * Holds the known frameworks and persists each in `/mesozoo/frameworks/<id>`, the ancestor of its
 * launch znodes.
 */

import type { FrameworkId } from '#protocol/core/ids.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { Write, WriteGroup } from '../../client/system/bundled-framework.ts';
import { countEntries, type TableUsage } from '../../shared/auth/shared-limit.ts';
import { encodeFramework, type Framework, type FrameworkNode } from '../model/framework.ts';

/** Which of a framework's znodes exist. */
type ZnodeState = 'nothing' | 'record' | 'recordAndLaunches' | 'dropped';

export interface FrameworkWrites {
  readonly records: Iterable<WriteGroup>;
  readonly completions: Iterable<WriteGroup>;
}

export class FrameworkStore {
  private readonly frameworks = new Map<FrameworkId, Framework>();
  private readonly znodeStates = new Map<Framework, ZnodeState>();
  private dirty = new Set<Framework>();

  get size(): number {
    return this.frameworks.size;
  }

  get(id: FrameworkId): Framework | undefined {
    return this.frameworks.get(id);
  }

  has(id: FrameworkId): boolean {
    return this.frameworks.has(id);
  }

  all(): Iterable<Framework> {
    return this.frameworks.values();
  }

  /** Includes the torn-down frameworks that are still stored. */
  countByOwner(): TableUsage {
    return countEntries(this.frameworks, ({ owner }) => owner);
  }

  add(framework: Framework): void {
    this.frameworks.set(framework.id, framework);
  }

  /**
   * Removes a framework from memory only. `drop` also deletes its znode. By itself, this is for a
   * new framework whose first subscription is refused.
   */
  discard(framework: Framework): void {
    this.frameworks.delete(framework.id);
  }

  markRecovered(framework: Framework, { isCompleted }: FrameworkNode): void {
    this.znodeStates.set(framework, isCompleted ? 'record' : 'recordAndLaunches');
  }

  markDirty(framework: Framework): void {
    this.dirty.add(framework);
  }

  /** Whether the framework is torn down and only its own znode remains. */
  isCompleted(framework: Framework): boolean {
    return framework.isTornDown && this.znodeStates.get(framework) === 'record';
  }

  /** Removes a completed framework and deletes its znode. */
  drop(framework: Framework): void {
    this.discard(framework);
    this.znodeStates.set(framework, 'dropped');
    this.dirty.add(framework);
  }

  /**
   * Launch znodes are descendants of framework znodes, so `records` must be written before the
   * launch changes, and `completions` after them.
   */
  takeChanges(acl: AclEntry[]): FrameworkWrites {
    const changes = [...this.dirty];
    this.dirty = new Set();
    // Evaluated now, not lazily: by the time of writing, later turns may have removed more
    // launches.
    const isCompleted = (framework: Framework) =>
      framework.isTornDown &&
      framework.isEmpty &&
      this.znodeStates.get(framework) === 'recordAndLaunches';
    return {
      records: this.buildRecordWrites(
        changes.filter((framework) => !isCompleted(framework)),
        acl,
      ),
      completions: this.buildCompletionWrites(changes.filter(isCompleted)),
    };
  }

  private *buildRecordWrites(
    changes: readonly Framework[],
    acl: AclEntry[],
  ): Generator<WriteGroup> {
    for (const framework of changes) {
      const path = treePaths.framework(framework.id);
      const before = this.znodeStates.get(framework) ?? 'nothing';
      if (before === 'dropped') {
        this.znodeStates.delete(framework);
        yield [{ op: 'delete', path }];
        continue;
      }
      const data = encodeFramework(framework, before !== 'recordAndLaunches');
      const record: Write =
        before === 'nothing' ? { op: 'create', path, data, acl } : { op: 'set', path, data };
      if (!framework.isTornDown && before !== 'recordAndLaunches') {
        this.znodeStates.set(framework, 'recordAndLaunches');
        const launches = treePaths.launches(framework.id);
        yield [record, { op: 'create', path: launches, data: '', acl }];
      } else {
        if (before === 'nothing') this.znodeStates.set(framework, 'record');
        yield [record];
      }
    }
  }

  private *buildCompletionWrites(over: readonly Framework[]): Generator<WriteGroup> {
    for (const framework of over) {
      this.znodeStates.set(framework, 'record');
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
