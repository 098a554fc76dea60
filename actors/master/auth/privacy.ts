/**
 * The znodes that say what runs: of tasks, schedules and launches. While a cluster has one person they are as readable
 * as all others. With the first user, or once NATS asks for credentials, only the system reads them, and those that are
 * there are closed one by one; a znode says when that is done, so that a leader that dies in between leaves it to the next.
 */
import type { FrameworkId } from '../../../protocol/core/ids.ts';
import type { AclEntry } from '../../../protocol/znodes/operations.ts';
import { taskBuckets, treePaths } from '../../../protocol/znodes/paths.ts';
import { TreeReader, type TreeReaderDeps } from '../../client/tree-reader.ts';
import type { WriteGroup } from '../../shared/scheduler/bundled.ts';
import type { People } from './people.ts';

export interface PrivacyDeps extends TreeReaderDeps {
  readonly people: Pick<People, 'isEmpty'>;
  /** Whether NATS asks for credentials. Other accounts and joined machines read znodes without being users. */
  readonly isLocked: () => boolean;
  /** Of the system's znodes. */
  readonly acl: AclEntry[];
  readonly afterwards: (effect: () => void) => void;
}

/** The master's own writes share the session with these. */
const WRITES_AT_ONCE = 128;
const RETRY_MS = 200;

export class Privacy {
  private readonly deps: PrivacyDeps;
  private readonly closedAcl: AclEntry[];
  private readonly reader: TreeReader;
  private readonly open: string[] = [];
  private step: 'open' | 'closing' | 'closed' | 'over' = 'open';
  private underWay = 0;

  constructor(deps: PrivacyDeps) {
    this.deps = deps;
    this.closedAcl = deps.acl.filter(({ scheme }) => scheme !== 'world');
    this.reader = new TreeReader(deps);
  }

  /** For such a znode that is made now. */
  get acl(): AclEntry[] {
    return this.step === 'open' && !this.isShared() ? this.deps.acl : this.closedAcl;
  }

  recover(reader: Pick<TreeReader, 'get'>): void {
    reader.get(treePaths.closed, (data) => {
      if (data !== undefined) this.step = 'over';
    });
  }

  /** Each turn. */
  takeChanges(): readonly WriteGroup[] {
    if (this.step === 'open' && this.isShared()) {
      this.step = 'closing';
      // What was written before is in the tree by then.
      this.deps.afterwards(() => this.list());
    }
    if (this.step !== 'closed') return [];
    this.step = 'over';
    return [[{ op: 'create', path: treePaths.closed, data: '', acl: this.deps.acl }]];
  }

  /** The leadership is over. */
  end(): void {
    this.reader.cancel();
    this.step = 'over';
  }

  private isShared(): boolean {
    return !this.deps.people.isEmpty || this.deps.isLocked();
  }

  private list(): void {
    const { reader, open } = this;
    const withStates = (parent: string) =>
      reader.children(parent, (name) => open.push(`${parent}/${name}`, `${parent}/${name}/state`));
    const begin = () => {
      for (const bucket of taskBuckets) withStates(`${treePaths.tasks}/${bucket}`);
      withStates(treePaths.schedules);
      reader.children(treePaths.frameworks, (id) => {
        const parent = treePaths.launches(id as FrameworkId);
        reader.children(parent, (name) => open.push(`${parent}/${name}`));
      });
    };
    reader.start(treePaths.root, begin, () => this.closeMore());
  }

  private closeMore(): void {
    if (this.step !== 'closing') return;
    for (const path of this.open.splice(
      Math.max(0, this.open.length + this.underWay - WRITES_AT_ONCE),
    )) {
      this.underWay += 1;
      this.close(path);
    }
    if (this.underWay === 0) this.step = 'closed';
  }

  private close(path: string): void {
    const { client, clock } = this.deps;
    if (this.step !== 'closing') return;
    client.request('acl.set', { path, acl: this.closedAcl }, (answer) => {
      if (answer.ok || answer.error.code === 'NO_NODE') {
        this.underWay -= 1;
        this.closeMore();
      } else clock.after(RETRY_MS, () => this.close(path));
    });
  }
}
