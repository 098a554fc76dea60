/**
 * Recovery after a failover: a new leader reads the operators' settings, the frameworks and their
 * launches from the znodes.
 */

import type { AttemptId, FrameworkId } from '#protocol/core/ids.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { type ReadRecord, TreeReader, type TreeReaderDeps } from '../../client/tree-reader.ts';
import type { RecordCipher } from '../../shared/auth/record-cipher.ts';
import type { BundledOwner } from '../bundled/bundled-owner.ts';
import type { FrameworkManager } from '../frameworks/framework-manager.ts';
import { decodeFramework, type FrameworkNode } from '../model/framework.ts';
import { type DecodedLaunch, decodeLaunch } from '../model/launch.ts';
import type { Reservations } from '../scheduling/ledger/reservations.ts';
import type { RecoveredLaunches } from './recovered-launches.ts';

const YEAR_SECONDS = 365 * 86_400;

export interface RecoveryDeps extends TreeReaderDeps {
  readonly cipher: RecordCipher;
  readonly frameworks: FrameworkManager;
  /** Stores that recover their own znodes. */
  readonly stores: readonly { recover(reader: TreeReader): void }[];
  readonly reservations: Reservations;
  readonly bundledOwner: BundledOwner;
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
        this.deps.reservations.recover(this.reader);
        this.reader.children(treePaths.frameworks, (id) => this.readFramework(id as FrameworkId));
      },
      this.deps.done,
    );
  }

  private readFramework(id: FrameworkId): void {
    const { reader } = this;
    const { bundledOwner, recoveredLaunches, cipher } = this.deps;
    const read = (data: Uint8Array, hasLaunchesZnode: boolean) => {
      // The parent znode of the launches is deleted when a framework completes. The record says so
      // too, but it may be invalid, and then `decode` replaces it. Later writes create or delete
      // that znode and would fail on a wrong assumption, so we go by whether it exists.
      const node = { ...this.decode(id, data), isCompleted: !hasLaunchesZnode };
      const framework = this.deps.frameworks.recover(id, node);
      recoveredLaunches.attach(framework);
      // The launches of a submitted task are in that task's record.
      if (framework !== bundledOwner.framework)
        readLaunches(reader, cipher, id, (found) => recoveredLaunches.addFound(found, framework));
    };
    reader.get(treePaths.framework(id), (data) => {
      // The znode was listed a moment ago. No master can have deleted it since: the former leader
      // is fenced, and we have not begun to write. So an operator has, with a ZooKeeper client. We
      // continue as if that had happened before the listing.
      if (data !== undefined)
        reader.get(treePaths.launches(id), (launches) => read(data, launches !== undefined));
    });
  }

  /**
   * Without a framework, its agents would be told to abandon its tasks. So an invalid record is
   * replaced, in memory, by one that keeps them for a year and that only operators may take over.
   */
  private decode(id: FrameworkId, data: Uint8Array): FrameworkNode {
    try {
      return decodeFramework(data);
    } catch (error) {
      this.reader.skip(treePaths.framework(id), error);
      const info = { user: '', name: id, failover_timeout: YEAR_SECONDS };
      return { info, subscribedAtMs: this.deps.clock.wallMs() };
    }
  }
}

/** Reads all launches of a framework, and skips the invalid ones. */
export function readLaunches(
  reader: TreeReader,
  cipher: RecordCipher,
  frameworkId: FrameworkId,
  found: (launch: DecodedLaunch) => void,
): void {
  let last: DecodedLaunch | undefined;
  const read: ReadRecord<DecodedLaunch> = (name, keep) => {
    const attemptId = name as AttemptId;
    reader.get(treePaths.launch(frameworkId, attemptId), (data) => {
      // A standby reads while the leader works, which may have deleted the launch since the
      // listing.
      if (data === undefined) return;
      try {
        last = decodeLaunch(attemptId, data, cipher, last);
        keep(last);
      } catch (error) {
        reader.skip(treePaths.launch(frameworkId, attemptId), error);
      }
    });
  };
  reader.records(treePaths.launches(frameworkId), read, found);
}
