/**
 * Estimates the memory that znodes take, for the limit on clients' data (api/access/data-limit.ts).
 * The sums follow from the tree, and are in no snapshot or digest.
 */
import type { Acl } from '../model/acl.ts';

/** A row of the node store, its entries in the indexes, and the padding of its path and data. */
const NODE_BYTES = 256;
/** The entries that link an ephemeral znode and its session. */
const EPHEMERAL_BYTES = 128;

/** Returns the size of a znode without its data and its ACL. */
export function measureNode(path: string, isEphemeral: boolean): number {
  return NODE_BYTES + path.length + (isEphemeral ? EPHEMERAL_BYTES : 0);
}

/**
 * A znode is the cluster's own if its ACL names the system's identity. The tree does not know that
 * identity, and any client may call itself `system`. So there is a sum for each id of that name.
 */
export class TreeUsage {
  private totalBytes = 0;
  private readonly bytesBySystemId = new Map<string, number>();

  /** `bytes` is negative for what has gone. */
  add({ systemId }: Acl, bytes: number): void {
    this.totalBytes += bytes;
    if (systemId === undefined) return;
    const sum = (this.bytesBySystemId.get(systemId) ?? 0) + bytes;
    if (sum === 0) this.bytesBySystemId.delete(systemId);
    else this.bytesBySystemId.set(systemId, sum);
  }

  countClientBytes(systemId: string): number {
    return this.totalBytes - (this.bytesBySystemId.get(systemId) ?? 0);
  }
}
