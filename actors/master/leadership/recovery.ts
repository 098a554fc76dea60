/**
 * Recovery after a failover: a new leader reads the operators' settings, the frameworks and their
 * launches from the znodes.
 */

import type { AttemptId, FrameworkId } from '../../../protocol/core/ids.ts';
import { treePaths } from '../../../protocol/znodes/paths.ts';
import { type ReadRecord, TreeReader, type TreeReaderDeps } from '../../client/tree-reader.ts';
import type { FrameworkManager } from '../frameworks/framework-manager.ts';
import { decodeFramework, type Framework, type FrameworkNode } from '../model/framework.ts';
import { type DecodedLaunch, decodeLaunch } from '../model/launch.ts';
import type { Reservations } from '../scheduling/ledger/reservations.ts';
import type { RecoveredLaunches } from './recovered-launches.ts';

export interface RecoveryDeps extends TreeReaderDeps {
  readonly frameworks: FrameworkManager;
  /** Stores that recover their own znodes. */
  readonly stores: readonly { recover(reader: TreeReader): void }[];
  readonly reservations: Reservations;
  readonly isBundled: (id: FrameworkId) => boolean;
  /** Receives the launches. */
  readonly recoveredLaunches: RecoveredLaunches;
  readonly done: () => void;
}

export class Recovery {
  private readonly deps: RecoveryDeps;
  private readonly reader: TreeReader;

  constructor(deps: RecoveryDeps) {
    this.deps = deps;
    this.reader = new TreeReader(deps);
  }

  start(): void {
    this.deps.recoveredLaunches.beginScan();
    this.reader.start(
      treePaths.root,
      () => {
        for (const store of this.deps.stores) store.recover(this.reader);
        this.deps.reservations.recover(this.reader, this.deps.log);
        this.reader.children(treePaths.frameworks, (id) => this.readFramework(id as FrameworkId));
      },
      this.deps.done,
    );
  }

  cancel(): void {
    this.reader.cancel();
  }

  private readFramework(id: FrameworkId): void {
    this.reader.get(treePaths.framework(id), (data) => {
      const node = data && this.tryDecode(id, () => decodeFramework(data));
      if (node === undefined) return;
      const framework = this.recoverFramework(id, node);
      readLaunches(
        this.reader,
        id,
        (found) => this.deps.recoveredLaunches.addFound(found, framework),
        (attemptId, error) => this.logUnreadable(attemptId, error),
      );
    });
  }

  private recoverFramework(id: FrameworkId, node: FrameworkNode): Framework {
    const framework = this.deps.frameworks.recover(id, node, this.deps.isBundled(id));
    const { launches, executors } = this.deps.recoveredLaunches.getLauncher(id);
    return Object.assign(framework, { launches, executors });
  }

  private tryDecode<Value>(id: string, decode: () => Value): Value | undefined {
    try {
      return decode();
    } catch (error) {
      this.logUnreadable(id, error);
      return undefined;
    }
  }

  /**
   * No master writes an unreadable record, so it was written by hand with the system secret. It is
   * skipped and left in place.
   */
  private logUnreadable(id: string, error: unknown): void {
    this.deps.log.error('skipping unreadable znode', { id, error: String(error) });
  }
}

/**
 * Reads all launches of a framework. A warm standby ignores unreadable ones; it reports them when
 * it becomes the leader.
 */
export function readLaunches(
  reader: TreeReader,
  frameworkId: FrameworkId,
  found: (launch: DecodedLaunch) => void,
  unreadable: (id: AttemptId, error: unknown) => void = () => undefined,
): void {
  let last: DecodedLaunch | undefined;
  const read: ReadRecord<DecodedLaunch> = (name, keep) => {
    const attemptId = name as AttemptId;
    reader.get(treePaths.launch(frameworkId, attemptId), (data) => {
      if (data === undefined) return;
      try {
        last = decodeLaunch(attemptId, data, last);
        keep(last);
      } catch (error) {
        unreadable(attemptId, error);
      }
    });
  };
  reader.records(treePaths.launches(frameworkId), read, found);
}
