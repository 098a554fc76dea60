/** The leader's view of the cluster version, which `mesozoo upgrade finalize` writes to the tree. */
import {
  assertClusterVersion,
  decodeClusterVersion,
  isOlderMinorRelease,
  OLDEST_CLUSTER_VERSION,
} from '#protocol/core/cluster-version.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { CoordClient } from '../../client/contract.ts';
import type { TreeReader } from '../../client/tree-reader.ts';

const SOURCE = `the cluster's state in ${treePaths.root}`;

export class ClusterVersionStore {
  private version = OLDEST_CLUSTER_VERSION;
  /** The stored version, if recovery has found one below `current`. The leader then migrates the tree. */
  outdated: string | undefined;

  /** Never decreases. */
  get current(): string {
    return this.version;
  }

  recover(reader: TreeReader): void {
    reader.get(treePaths.root, (data) => {
      this.update(data);
      const found = decodeClusterVersion(data);
      if (isOlderMinorRelease(found, OLDEST_CLUSTER_VERSION)) this.outdated = found;
    });
  }

  /** Calls `onRaised` after each finalization. */
  follow(client: CoordClient, onRaised: () => void): void {
    client.follow('get', treePaths.root, (answer) => {
      if (answer.ok && answer.value.kind === 'get' && this.update(answer.value.data)) onRaised();
    });
  }

  /**
   * Returns whether the version has risen. A later release's version stops the master, which would
   * otherwise skip newer records as unreadable and kill their tasks.
   */
  private update(data: Uint8Array | undefined): boolean {
    const found = decodeClusterVersion(data);
    assertClusterVersion(found, SOURCE);
    if (!isOlderMinorRelease(this.version, found)) return false;
    this.version = found;
    return true;
  }
}
