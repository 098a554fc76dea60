/**
 * Keeps the system's znodes in a public subtree equal to a desired state. It reads the subtree on
 * first use, and then writes the differences, one multi at a time, which may serve many groups.
 * Clients can interfere with these paths, so a failed write only makes it read the subtree again.
 *
 * A *group* is the znodes under one name, such as those of one service. A group is *refused* if
 * another client's znode or ACL keeps it from being written. It is then retried only rarely, so
 * that it does not hold up the others.
 */

import type { CoordClient } from '#actors/client/contract.ts';
import type { DependentWriter, WriteGroup } from '#actors/client/system/bundled-framework.ts';
import type { Ports, Timer } from '#actors/ports/actor.ts';
import type { MesozooError } from '#protocol/core/errors.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import { baseName, parentPath } from '#protocol/znodes/paths.ts';
import { type Change, diffGroup, type TreeLayout, type Znodes } from './tree-diff.ts';
import { addZnode, type KnownTree, scanTree } from './tree-scan.ts';

const RETRY_MS = 200;
const REFUSED_RETRY_MS = 30_000;
/** A group whose writes fail this often in a row counts as refused. */
const ATTEMPTS_MAX = 3;
const CHANGES_PER_MULTI = 500;
const BYTES_PER_MULTI = 256 * 1024;

export interface MirrorDeps extends Pick<Ports, 'clock' | 'log'> {
  readonly client: CoordClient;
  readonly acl: readonly AclEntry[];
  /** Puts a write behind that of the state which it publishes, so that both can share one commit. */
  readonly afterSend: (writer: DependentWriter) => void;
  /** Called after progress, never synchronously. */
  readonly onWritten: () => void;
}

type Render = (tree: KnownTree) => Znodes;

export class TreeMirror {
  private readonly deps: MirrorDeps;
  private readonly layout: TreeLayout;
  private readonly desired = new Map<string, Render>();
  /** The groups that may differ from the tree, in the order in which they are written. */
  private readonly dirty = new Set<string>();
  private readonly failures = new Map<string, number>();
  private readonly errors = new Map<string, string>();
  /** Undefined until it is read, and after a failed write. */
  private tree: KnownTree | undefined;
  /** Whether a wait, scan or write is in progress. */
  private isBusy = false;
  private retryTimer: Timer | undefined;
  private inFlight: readonly Change[] = [];
  private writtenAtMs = 0;
  private removesStale = false;
  /** The foreign znodes at the last scan. */
  private foreignPaths: readonly string[] = [];

  constructor(deps: MirrorDeps, layout: TreeLayout) {
    this.deps = deps;
    this.layout = layout;
  }

  /** Without `render`, the group's znodes are deleted. */
  set(group: string, render: Render | undefined): void {
    if (render !== undefined) this.desired.set(group, render);
    else if (!this.desired.delete(group)) return;
    this.dirty.add(group);
    if (!this.isBusy) this.schedule();
  }

  /** Deletes the system's znodes in all groups that have not been set. */
  removeStale(): void {
    this.removesStale = true;
    if (this.tree !== undefined) this.markAllDirty(this.tree);
    if (!this.isBusy) this.schedule();
  }

  /** Also true if what remains has been refused. */
  isWritten(group: string): boolean {
    return !this.dirty.has(group) && !this.isReading;
  }

  getError(group: string): string | undefined {
    return this.errors.get(group);
  }

  /** Whether a child of `parent` that matches exists, is being written, or cannot be ruled out. */
  mayHaveChild(parent: string, matches: (path: string, data?: string) => boolean): boolean {
    const { tree, inFlight } = this;
    if (tree === undefined) return this.isReading;
    for (const path of tree.get(parent)?.children ?? [])
      if (matches(path, tree.get(path)!.data)) return true;
    return inFlight.some(({ path, data }) => parentPath(path) === parent && matches(path, data));
  }

  private get isReading(): boolean {
    return this.tree === undefined && this.isBusy;
  }

  private schedule(delayMs = 0): void {
    this.isBusy = true;
    if (delayMs > 0) this.deps.clock.after(delayMs, () => this.schedule());
    else this.deps.afterSend((guards) => this.advance(guards));
  }

  private advance(guards: WriteGroup): void {
    this.isBusy = false;
    if (this.tree === undefined) this.scan();
    else {
      const byGroup = this.collect(this.tree);
      if (byGroup.size > 0) this.write(this.tree, byGroup, guards);
      // We run at the end of a turn, after its services have been reconciled. `onWritten` marks
      // services for another pass, so it needs a turn of its own.
      this.deps.clock.after(0, this.deps.onWritten);
    }
  }

  private scan(): void {
    const { root } = this.layout;
    this.isBusy = true;
    const wantedPaths = this.desired.values().flatMap((render) => render(new Map()).keys());
    scanTree(this.deps, { root, wantedPaths }, (result) => {
      if (result.ok) {
        this.tree = result.value;
        this.foreignPaths = [...this.tree].flatMap(([path, { data }]) =>
          data === undefined ? [path] : [],
        );
        // The previous leader may have written just now.
        this.writtenAtMs = this.deps.clock.monotonicMs();
        this.markAllDirty(this.tree);
        this.schedule();
      } else {
        this.deps.log.warn('cannot read public znodes; retrying', {
          root,
          code: result.error.code,
        });
        this.scanAgain();
      }
    });
  }

  private scanAgain(): void {
    this.tree = undefined;
    this.schedule(RETRY_MS);
  }

  /** Refused groups are left to `retryTimer`. */
  private markAllDirty(tree: KnownTree): void {
    const parents = this.removesStale ? this.layout.parents : [];
    const found = parents.flatMap((path) => [...(tree.get(path)?.children ?? [])].map(baseName));
    for (const group of [...this.desired.keys(), ...found])
      if (!this.errors.has(group)) this.dirty.add(group);
  }

  /**
   * Returns the changes for the next multi, by group, and settles the groups on the way that need
   * none. If the first group with changes must wait or take znodes over, that is started instead.
   */
  private collect(tree: KnownTree): Map<string, Change[]> {
    const batch = new Map<string, Change[]>();
    const room = { changes: CHANGES_PER_MULTI, bytes: BYTES_PER_MULTI };
    const waitMs =
      this.writtenAtMs + (this.layout.deleteDelayMs ?? 0) - this.deps.clock.monotonicMs();
    for (const group of this.dirty) {
      const desired = this.desired.get(group)?.(tree) ?? new Map();
      const { changes, foreign, toTakeOver } = diffGroup(this.layout, tree, group, desired);
      if (changes.length + toTakeOver.length === 0) {
        const path =
          foreign[0] ?? (desired.size > 0 ? this.findForeignEntry(tree, group) : undefined);
        this.settle(
          group,
          path &&
            `the znode ${path} belongs to another client, which controls its content: delete it, or use another name`,
        );
        continue;
      }
      // A deletion waits only in Traefik's layout, because Traefik drops all routes if a znode
      // vanishes while it reads the last change.
      const mustWait = changes.at(-1)?.op === 'delete' && waitMs > 0;
      room.changes -= changes.length;
      room.bytes -= changes.reduce((sum, change) => sum + measure(change), 0);
      const mayJoin =
        !mustWait &&
        toTakeOver.length === 0 &&
        Math.min(room.changes, room.bytes) >= 0 &&
        this.isIndependent(group, changes);
      if (mayJoin) {
        batch.set(group, changes);
        continue;
      }
      if (batch.size > 0) break;
      // A client may have created a znode at one of our paths, which we then take over.
      if (toTakeOver.length > 0) this.takeOver(group, toTakeOver);
      else if (mustWait) this.schedule(Math.ceil(waitMs));
      else batch.set(group, changes);
      break;
    }
    return batch;
  }

  /**
   * Whether the changes can share a multi with other groups. A change of a common ancestor could
   * conflict with theirs, and a group whose write has failed must show alone whether it is the cause.
   */
  private isIndependent(group: string, changes: readonly Change[]): boolean {
    const prefixes = this.layout.parents.map((parent) => `${parent}/${group}/`);
    const isOwn = ({ path }: Change) => prefixes.some((prefix) => `${path}/`.startsWith(prefix));
    return !this.failures.has(group) && changes.every(isOwn);
  }

  /**
   * Returns a foreign znode that readers would take for the system's. It was there before the system
   * took its parent over, and may be a real program's, so we report it and do not delete it.
   */
  private findForeignEntry(tree: KnownTree, group: string): string | undefined {
    const { root, takesOver, isShared } = this.layout;
    // This layout, that of `/config`, takes over no znodes of clients.
    if (takesOver === undefined) return undefined;
    const paths = isShared
      ? [...(tree.get(`${root}/${group}`)?.children ?? [])]
      : this.foreignPaths;
    return paths.find((path) => tree.has(path) && tree.get(path)!.data === undefined);
  }

  /** Gives the znodes the system's ACL, one by one because a multi cannot, and then reads again. */
  private takeOver(group: string, [path, ...others]: readonly string[]): void {
    this.isBusy = true;
    if (path === undefined) this.scanAgain();
    else
      this.deps.client.request('acl.set', { path, acl: [...this.deps.acl] }, (result) =>
        result.ok ? this.takeOver(group, others) : this.onWriteFailed(group, result.error),
      );
  }

  private write(tree: KnownTree, byGroup: ReadonlyMap<string, Change[]>, guards: WriteGroup): void {
    const { root, isShared, triggerPath } = this.layout;
    const groups = [...byGroup.keys()];
    const changes = [...byGroup.values()].flat();
    const batch = takeBatch(changes);
    const trigger: Change[] = [];
    // Traefik watches only the root's children. So a group's last multi creates and deletes one,
    // which makes Traefik read the tree again.
    if (triggerPath !== undefined && batch.length === changes.length)
      trigger.push(
        { op: 'create', path: triggerPath, data: '' },
        { op: 'delete', path: triggerPath },
      );
    const operations = [...batch, ...trigger].map((change) =>
      change.op === 'create' && !(isShared && change.path === root)
        ? { ...change, op: change.op, acl: [...this.deps.acl] }
        : change,
    );
    this.inFlight = batch;
    this.isBusy = true;
    this.deps.client.request('multi', { operations: [...guards, ...operations] }, (result) => {
      this.inFlight = [];
      // A group that changes all the time must not starve the others.
      for (const group of groups) {
        this.dirty.delete(group);
        this.dirty.add(group);
        if (result.ok) this.failures.delete(group);
        else if (groups.length > 1) this.failures.set(group, 0);
      }
      if (!result.ok)
        return groups.length > 1 ? this.scanAgain() : this.onWriteFailed(groups[0]!, result.error);
      for (const change of batch) applyChange(tree, change);
      this.writtenAtMs = this.deps.clock.monotonicMs();
      this.schedule();
    });
  }

  private onWriteFailed(group: string, { code, message }: MesozooError): void {
    // Our own client is overloaded or has lost its session, which says nothing about the group.
    const isTransient = code === 'TOO_MANY_REQUESTS' || code === 'SESSION_EXPIRED';
    const failures = (this.failures.get(group) ?? 0) + (isTransient ? 0 : 1);
    this.failures.set(group, failures);
    if (code === 'NO_AUTH' || failures >= ATTEMPTS_MAX) {
      const paths = this.layout.parents.map((parent) => `${parent}/${group}`).join(' and ');
      this.settle(
        group,
        `cannot write ${paths} (${code}: ${message}): delete the znode that is in the way, or change its ACL`,
      );
    }
    if (code === 'NO_AUTH') this.schedule();
    else this.scanAgain();
  }

  private settle(group: string, error: string | undefined): void {
    this.dirty.delete(group);
    this.failures.delete(group);
    if (error === undefined) this.errors.delete(group);
    else {
      if (!this.errors.has(group)) this.deps.log.warn('cannot publish znodes', { error });
      this.errors.set(group, error);
      this.retryTimer ??= this.deps.clock.after(REFUSED_RETRY_MS, () => this.retryRefused());
    }
  }

  private retryRefused(): void {
    this.retryTimer = undefined;
    for (const group of this.errors.keys()) this.dirty.add(group);
    this.tree = undefined;
    if (!this.isBusy) this.schedule();
  }
}

function measure({ path, data = '' }: Change): number {
  return Buffer.byteLength(path) + Buffer.byteLength(data);
}

function takeBatch(changes: readonly Change[]): Change[] {
  let bytes = 0;
  return changes.slice(0, CHANGES_PER_MULTI).filter((change, at) => {
    bytes += measure(change);
    return at === 0 || bytes <= BYTES_PER_MULTI;
  });
}

function applyChange(tree: KnownTree, { op, path, data }: Change): void {
  if (op === 'create') addZnode(tree, path, data);
  else if (op === 'set') tree.get(path)!.data = data;
  else {
    tree.delete(path);
    tree.get(parentPath(path))?.children.delete(path);
  }
}
