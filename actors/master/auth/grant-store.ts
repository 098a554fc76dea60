/** Stores all grants, as one list in one znode. */

import { EVERYBODY, type Grant } from '#protocol/auth/user-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { WriteGroup } from '../../client/system/bundled-framework.ts';
import { RecordStore, ROOT } from '../../client/system/record-store.ts';
import type { RecordReader } from '../../client/tree-reader.ts';
import { filterGrants, parseGrants } from '../../shared/auth/grants.ts';

export class GrantStore {
  /** By default every user may submit. */
  private list: readonly Grant[] = [{ to: `@${EVERYBODY}`, right: 'submit' }];
  private readonly record = new RecordStore(treePaths.grants);

  all(): readonly Grant[] {
    return this.list;
  }

  /** Returns the grants that apply to a user. */
  findApplicable(name: string, groups: readonly string[]): readonly Grant[] {
    return filterGrants(this.list, name, groups);
  }

  has(grant: Grant): boolean {
    return this.list.some((each) => isSame(each, grant));
  }

  /** Throws BAD_REQUEST at the grant limit. */
  add(grant: Grant): void {
    if (this.has(grant)) return;
    if (this.list.length >= limits.grants)
      throw new MesozooError(
        'BAD_REQUEST',
        `the limit of ${limits.grants} grants has been reached: revoke some, and grant to groups instead of users`,
      );
    this.list = [...this.list, grant];
    this.record.put(ROOT, this.list);
  }

  remove(grant: Grant): void {
    this.retain((each) => !isSame(each, grant));
  }

  removeAllTo(name: string): void {
    this.retain(({ to }) => to !== name);
  }

  /** Loads the grants that an earlier leader has stored. */
  recover(reader: RecordReader): void {
    const load = (stored: unknown) => {
      this.list = parseGrants(stored);
    };
    // Fail closed: unparsable data grants nothing.
    this.record.recover(reader, ROOT, load, { onSkipped: () => load([]) });
  }

  takeChanges(acl: AclEntry[]): readonly WriteGroup[] {
    return this.record.takeChanges(acl);
  }

  private retain(shouldRetain: (grant: Grant) => boolean): void {
    const retained = this.list.filter(shouldRetain);
    if (retained.length < this.list.length) this.record.put(ROOT, retained);
    this.list = retained;
  }
}

function isSame(one: Grant, other: Grant): boolean {
  return one.to === other.to && one.right === other.right && one.role === other.role;
}
