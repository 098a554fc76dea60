/** Persists launches as znodes of their own, `/mesozoo/frameworks/<framework>/tasks/<attempt>`. */

import type { AttemptId } from '#protocol/core/ids.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { Write, WriteGroup } from '../../client/system/bundled-framework.ts';
import type { RecordCipher } from '../../shared/auth/record-cipher.ts';
import { encodeLaunch, type Launch } from '../model/launch.ts';
import type { LaunchChange } from '../model/launch-owner.ts';

type Changes = Map<Launch, LaunchChange>;

export class LaunchZnodes {
  private dirty: Changes = new Map();

  persist(launch: Launch, change: LaunchChange): void {
    const before = this.dirty.get(launch);
    if (change === 'removed' && before === 'created') this.dirty.delete(launch);
    else if (change === 'removed' || before === undefined) this.dirty.set(launch, change);
  }

  /**
   * Returns the pending changes as lazily serialized writes. `creations` must come last: a new
   * launch may use resources released in the same turn, and the znodes must not show a resource as
   * allocated twice, wherever the batch is split.
   */
  takeChanges(
    acl: AclEntry[],
    cipher: RecordCipher,
  ): Record<'updates' | 'creations', Iterable<WriteGroup>> {
    const changes = this.dirty;
    this.dirty = new Map();
    return {
      updates: buildUpdates(changes, cipher),
      creations: buildCreations(changes, acl, cipher),
    };
  }
}

function* buildUpdates(changes: Changes, cipher: RecordCipher): Generator<WriteGroup> {
  for (const [launch, change] of changes)
    if (change === 'updated')
      yield [{ op: 'set', path: getPath(launch), data: encodeLaunch(launch, cipher) }];
    else if (change === 'removed') yield [{ op: 'delete', path: getPath(launch) }];
}

function* buildCreations(
  changes: Changes,
  acl: AclEntry[],
  cipher: RecordCipher,
): Generator<WriteGroup> {
  const create = (launch: Launch): Write => ({
    op: 'create',
    path: getPath(launch),
    data: encodeLaunch(launch, cipher),
    acl,
  });
  // A task group is written atomically.
  const groups = new Map<AttemptId, Launch[]>();
  for (const [launch, change] of changes) {
    if (change !== 'created') continue;
    const first = launch.membership?.group?.[0];
    if (first === undefined) yield [create(launch)];
    else groups.set(first, [...(groups.get(first) ?? []), launch]);
  }
  for (const group of groups.values()) yield group.map(create);
}

function getPath({ framework, attemptId }: Launch): string {
  return treePaths.launch(framework.id, attemptId);
}
