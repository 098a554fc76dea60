/** Who has which right in which role: one list, kept in one znode. */

import { EVERYBODY, type Grant, grantsRecord } from '../../../protocol/auth/user-api.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { limits } from '../../../protocol/core/limits.ts';
import type { AclEntry } from '../../../protocol/znodes/operations.ts';
import { treePaths } from '../../../protocol/znodes/paths.ts';
import type { TreeReader } from '../../client/tree-reader.ts';
import type { Logger } from '../../ports/actor.ts';
import type { WriteGroup } from '../../shared/scheduler/bundled.ts';

export class Grants {
  /** Until an operator says otherwise. */
  private list: readonly Grant[] = [{ to: `@${EVERYBODY}`, right: 'submit' }];
  private isInTree = false;
  private isDirty = false;

  all(): readonly Grant[] {
    return this.list;
  }

  /** Those that hold for one user. */
  of(name: string, groups: readonly string[]): readonly Grant[] {
    const names = new Set([name, ...[EVERYBODY, ...groups].map((group) => `@${group}`)]);
    return this.list.filter(({ to }) => names.has(to));
  }

  has(grant: Grant): boolean {
    return this.list.some((each) => isSame(each, grant));
  }

  /** Throws BAD_REQUEST when there are too many. */
  add(grant: Grant): void {
    if (this.has(grant)) return;
    if (this.list.length >= limits.grants)
      throw new MesozooError(
        'BAD_REQUEST',
        `there are ${limits.grants} grants, and there can be no more: grant to groups, and revoke some`,
      );
    this.list = [...this.list, grant];
    this.isDirty = true;
  }

  remove(grant: Grant): void {
    this.keep((each) => !isSame(each, grant));
  }

  removeAllTo(name: string): void {
    this.keep(({ to }) => to !== name);
  }

  /** Asks for what a former leader has left. */
  recover(reader: Pick<TreeReader, 'get'>, log: Logger): void {
    reader.get(treePaths.grants, (data) => {
      if (data === undefined) return;
      this.isInTree = true;
      // What is not readable allows nothing.
      this.list = [];
      try {
        this.list = grantsRecord.parse(JSON.parse(new TextDecoder().decode(data)));
      } catch (error) {
        log.error('the grants in the tree are not readable', { error: String(error) });
      }
    });
  }

  takeChanges(acl: AclEntry[]): WriteGroup {
    if (!this.isDirty) return [];
    this.isDirty = false;
    const node = { path: treePaths.grants, data: JSON.stringify(this.list) };
    if (this.isInTree) return [{ op: 'set', ...node }];
    this.isInTree = true;
    return [{ op: 'create', ...node, acl }];
  }

  private keep(stays: (grant: Grant) => boolean): void {
    const left = this.list.filter(stays);
    this.isDirty ||= left.length < this.list.length;
    this.list = left;
  }
}

function isSame(one: Grant, other: Grant): boolean {
  return one.to === other.to && one.right === other.right && one.role === other.role;
}
