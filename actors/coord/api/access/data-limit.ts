/**
 * The limit on the size of all znodes that are not the cluster's own
 * (docs/design/sessions.md#the-limit-on-data).
 *
 * The coord that receives a write checks it against its own tree and its own writes in flight. It
 * does not see the writes in flight at other coords, so the tree can exceed the limit by those.
 */

import { measureAcl } from '#actors/coord/znodes/model/acl.ts';
import type { ZnodeState } from '#actors/coord/znodes/model/contract.ts';
import { measureNode } from '#actors/coord/znodes/store/usage.ts';
import type { ProblemText } from '#protocol/cluster/problems.ts';
import { limits } from '#protocol/core/limits.ts';
import { MIB } from '#protocol/core/units.ts';
import type { ZnodeOperation } from '#protocol/znodes/operations.ts';
import type { CoordSettings } from './coord-settings.ts';

const WARNING_SHARE = 0.8;

/** `addedBytes` count as in flight until the write has been applied. */
export type Verdict = { readonly addedBytes: number } | { readonly refusedIndex: number };

export class DataLimit {
  /** What the admitted writes may add. */
  inFlightBytes = 0;
  private readonly state: () => ZnodeState;
  private readonly settings: CoordSettings;
  private readonly systemId: string;

  constructor(state: () => ZnodeState, settings: CoordSettings, systemId: string) {
    this.state = state;
    this.settings = settings;
    this.systemId = systemId;
  }

  get usedBytes(): number {
    return this.state().countClientBytes(this.systemId);
  }

  check(operations: readonly ZnodeOperation[]): Verdict {
    const { limitBytes, foundBytes } = this.settings;
    const takenBytes = this.usedBytes + this.inFlightBytes;
    // Far from the limit, an upper bound will do, which needs no lookup.
    let boundBytes = 0;
    for (const operation of operations) boundBytes += measureWritten(operation);
    if (takenBytes + boundBytes <= limitBytes / 2) return { addedBytes: boundBytes };

    const growths = this.listGrowths(operations);
    const addedBytes = growths.reduce((sum, bytes) => sum + Math.max(0, bytes), 0);
    const netBytes = growths.reduce((sum, bytes) => sum + bytes, 0);
    // A multi may pay for what it adds by what it frees. But several in flight can each count on
    // freeing the same znode, and a client could repeat that for ever. This ceiling ends it.
    const ceilingBytes = Math.max(limitBytes, foundBytes) + limits.waitingBytes;
    const fits = netBytes <= 0 || takenBytes + netBytes <= limitBytes;
    if (addedBytes === 0 || (fits && takenBytes + addedBytes <= ceilingBytes))
      return { addedBytes };
    return { refusedIndex: growths.findIndex((bytes) => bytes > 0) };
  }

  /** Names the usage, the limit and the remedy. */
  describe(): ProblemText {
    const [used, limit] = [this.usedBytes, this.settings.limitBytes].map(
      (bytes) => Math.round((10 * bytes) / MIB) / 10,
    );
    return {
      message: `the znodes of clients take ${used} of at most ${limit} MiB, and writes beyond that are refused`,
      remedy: 'delete znodes, or raise the limit with "mesozoo up --znode-data-mib N"',
    };
  }

  findWarning(): ProblemText | undefined {
    return this.usedBytes >= WARNING_SHARE * this.settings.limitBytes ? this.describe() : undefined;
  }

  /** Returns by how much each operation would grow the tree, after those before it. */
  private listGrowths(operations: readonly ZnodeOperation[]): number[] {
    const state = this.state();
    const changed = new Map<string, ReturnType<ZnodeState['measure']>>();
    return operations.map((operation) => {
      const { kind, path } = operation;
      if (kind === 'create' && operation.sequential) return measureWritten(operation);
      const before = changed.get(path) ?? state.measure(path);
      const after = { ...before };
      if (kind === 'delete') Object.assign(after, { node: 0, data: 0, acl: 0 });
      if (kind === 'create') after.node = measureNode(path, operation.ephemeral);
      if (kind === 'create' || kind === 'set') after.data = operation.data?.length ?? 0;
      if (kind === 'create' || kind === 'setAcl') after.acl = measureAcl(operation.acl);
      changed.set(path, after);
      return after.node + after.data + after.acl - (before.node + before.data + before.acl);
    });
  }
}

/** Returns the most that an operation can add to the tree. */
function measureWritten(operation: ZnodeOperation): number {
  const { kind, path } = operation;
  if (kind === 'set') return operation.data?.length ?? 0;
  if (kind === 'setAcl') return measureAcl(operation.acl);
  if (kind !== 'create') return 0;
  const nodeBytes = measureNode(path, operation.ephemeral);
  return nodeBytes + (operation.data?.length ?? 0) + measureAcl(operation.acl);
}
