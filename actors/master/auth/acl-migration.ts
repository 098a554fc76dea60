/**
 * Migrates the ACLs of the znodes that reveal what runs: tasks, schedules and launches. In a
 * single-user cluster they are world-readable. Once a user is added or NATS requires credentials,
 * only the system may read them, and the existing ones are restricted one by one. A marker znode
 * records completion, so the next leader repeats an interrupted migration.
 */
import type { FrameworkId } from '#protocol/core/ids.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import { taskBuckets, treePaths } from '#protocol/znodes/paths.ts';
import type { WriteGroup } from '../../client/system/bundled-framework.ts';
import { type RecordReader, TreeReader, type TreeReaderDeps } from '../../client/tree-reader.ts';
import type { UserStore } from './user-store.ts';

export interface AclMigrationDeps extends TreeReaderDeps {
  readonly users: Pick<UserStore, 'isEmpty'>;
  /**
   * Whether NATS requires credentials. Other accounts and joined hosts can then read znodes without
   * being users.
   */
  readonly isLocked: () => boolean;
  /** The default ACL of the system's znodes. */
  readonly acl: AclEntry[];
  readonly afterCommit: (effect: () => void) => void;
}

/** Kept low, because the master's own writes share the session. */
const WRITES_IN_FLIGHT_MAX = 128;
const RETRY_MS = 200;

export class AclMigration {
  private readonly deps: AclMigrationDeps;
  private readonly restrictedAcl: AclEntry[];
  private readonly reader: TreeReader;
  private readonly pendingPaths: string[] = [];
  private step: 'pending' | 'running' | 'finished' | 'done' = 'pending';
  private inFlight = 0;

  constructor(deps: AclMigrationDeps) {
    this.deps = deps;
    this.restrictedAcl = deps.acl.filter(({ scheme }) => scheme !== 'world');
    this.reader = new TreeReader(deps);
  }

  /** The ACL for a new task, schedule or launch znode. */
  get acl(): AclEntry[] {
    return this.step === 'pending' && !this.isShared() ? this.deps.acl : this.restrictedAcl;
  }

  recover(reader: RecordReader): void {
    reader.get(treePaths.closed, (data) => {
      if (data !== undefined) this.step = 'done';
    });
  }

  /**
   * Called every turn. Starts the migration when it is needed, and writes the marker when it is
   * complete.
   */
  takeChanges(): readonly WriteGroup[] {
    if (this.step === 'pending' && this.isShared()) {
      this.step = 'running';
      // List the znodes only after all earlier writes are committed.
      this.deps.afterCommit(() => this.list());
    }
    if (this.step !== 'finished') return [];
    this.step = 'done';
    return [[{ op: 'create', path: treePaths.closed, data: '', acl: this.deps.acl }]];
  }

  private isShared(): boolean {
    return !this.deps.users.isEmpty || this.deps.isLocked();
  }

  private list(): void {
    const { reader, pendingPaths } = this;
    const withStates = (parent: string) =>
      reader.children(parent, (name) =>
        pendingPaths.push(`${parent}/${name}`, `${parent}/${name}/state`),
      );
    const begin = () => {
      for (const bucket of taskBuckets) withStates(`${treePaths.tasks}/${bucket}`);
      withStates(treePaths.schedules);
      reader.children(treePaths.frameworks, (id) => {
        const parent = treePaths.launches(id as FrameworkId);
        reader.children(parent, (name) => pendingPaths.push(`${parent}/${name}`));
      });
    };
    reader.start(treePaths.root, begin, () => this.restrictMore());
  }

  private restrictMore(): void {
    for (const path of this.pendingPaths.splice(
      Math.max(0, this.pendingPaths.length + this.inFlight - WRITES_IN_FLIGHT_MAX),
    )) {
      this.inFlight += 1;
      this.restrict(path);
    }
    if (this.inFlight === 0) this.step = 'finished';
  }

  private restrict(path: string): void {
    const { client, clock } = this.deps;
    client.request('acl.set', { path, acl: this.restrictedAcl }, (answer) => {
      // The znode was deleted since the listing, or it is a `state` child, which we list without
      // knowing whether it exists.
      if (answer.ok || answer.error.code === 'NO_NODE') {
        this.inFlight -= 1;
        this.restrictMore();
      } else clock.after(RETRY_MS, () => this.restrict(path));
    });
  }
}
