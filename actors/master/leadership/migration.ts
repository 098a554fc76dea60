/**
 * Brings a tree that is older than the previous release to that release's cluster version, as if
 * every upgrade up to it had been finalized. `mesozoo upgrade finalize` does the rest, as usual.
 *
 * The cluster version is written last, so the next leader repeats whatever this one did not finish.
 */

import { foldLaunches, type SeparateLaunch } from '#formats/tasks.ts';
import { decodeStored } from '#protocol/core/checks.ts';
import { assertPeerRelease, OLDEST_CLUSTER_VERSION } from '#protocol/core/cluster-version.ts';
import { encodeRecord } from '#protocol/core/codec.ts';
import { type AttemptId, type FrameworkId, getTaskId } from '#protocol/core/ids.ts';
import type { TaskStatus } from '#protocol/frameworks/framework-events.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { storedLaunch, storedTaskState } from '#protocol/znodes/stored-records.ts';
import type { WriteGroup } from '../../client/system/bundled-framework.ts';
import { TreeReader } from '../../client/tree-reader.ts';
import type { Kernel } from '../kernel/kernel.ts';

type Candidate = Partial<Record<'id' | 'mesozoo_version', string>>;

export class TreeMigration {
  private readonly kernel: Kernel;
  private readonly frameworkId: FrameworkId;
  /** The launches of submitted tasks that have a znode of their own. */
  private readonly launches = new Map<AttemptId, SeparateLaunch>();
  /**
   * True from the sending of the folded tasks until `takeChanges`. So neither the deletion of
   * `launches` nor the cluster version can be committed before the folds.
   */
  private isStampDue = false;

  constructor(kernel: Kernel, bundledId: FrameworkId) {
    this.kernel = kernel;
    this.frameworkId = bundledId;
  }

  /**
   * Calls `done` when the tasks may be read. Stops the master with UNSUPPORTED_FORMAT, before any
   * write, if a standby is too old for the result.
   */
  run(done: () => void): void {
    const { clusterVersion, log, writes } = this.kernel;
    if (clusterVersion.outdated === undefined) {
      done();
      return;
    }
    log.info('migrating the tree', { from: clusterVersion.outdated, to: OLDEST_CLUSTER_VERSION });
    const folds: WriteGroup[] = [];
    const masters: Candidate[] = [];
    const commit = () => {
      for (const { id, mesozoo_version } of masters)
        assertPeerRelease(String(mesozoo_version), `the master ${id}`);
      this.isStampDue = true;
      writes.afterCommit(done);
      writes.send(folds);
    };
    this.read(
      (reader) => {
        this.readMasters(reader, masters);
        this.readLaunches(reader);
      },
      () => this.read((reader) => this.foldTasks(reader, folds), commit),
    );
  }

  /** Returns the statuses that a migrated launch holds for its task; undefined for any other launch. */
  findBacklog(attemptId: AttemptId): readonly TaskStatus[] | undefined {
    return this.launches.get(attemptId)?.pending;
  }

  /** These writes must follow those of the tasks that have applied the backlogs. */
  takeChanges(): WriteGroup[] {
    if (!this.isStampDue) return [];
    this.isStampDue = false;
    const paths = [...this.launches.keys()].map((id) => treePaths.launch(this.frameworkId, id));
    this.launches.clear();
    return [
      ...paths.map((path): WriteGroup => [{ op: 'delete', path }]),
      [{ op: 'set', path: treePaths.root, data: Buffer.from(OLDEST_CLUSTER_VERSION) }],
    ];
  }

  private readMasters(reader: TreeReader, masters: Candidate[]): void {
    reader.children(treePaths.masters, (name) =>
      this.parse(reader, `${treePaths.masters}/${name}`, (data) => {
        masters.push({ ...JSON.parse(Buffer.from(data).toString()) });
      }),
    );
  }

  private readLaunches(reader: TreeReader): void {
    reader.children(treePaths.launches(this.frameworkId), (name) =>
      this.parse(reader, treePaths.launch(this.frameworkId, name as AttemptId), (data) => {
        this.launches.set(name as AttemptId, decodeStored(data, storedLaunch));
      }),
    );
  }

  private foldTasks(reader: TreeReader, folds: WriteGroup[]): void {
    for (const taskId of new Set([...this.launches.keys()].map(getTaskId))) {
      const path = treePaths.taskState(taskId);
      this.parse(reader, path, (data) => {
        const folded = foldLaunches(decodeStored(data, storedTaskState), this.launches);
        folds.push([{ op: 'set', path, data: encodeRecord(folded) }]);
      });
    }
  }

  private read(begin: (reader: TreeReader) => void, done: () => void): void {
    const reader = new TreeReader(this.kernel);
    reader.start(treePaths.root, () => begin(reader), done);
  }

  /** A damaged record stays as it is, and must not keep the others from opening. */
  private parse(reader: TreeReader, path: string, use: (data: Uint8Array) => void): void {
    reader.get(path, (data) => {
      try {
        if (data !== undefined) use(data);
      } catch (error) {
        this.kernel.log.warn('cannot migrate a damaged record', { path, error });
      }
    });
  }
}
