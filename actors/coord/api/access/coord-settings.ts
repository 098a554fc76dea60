/**
 * The settings that must hold on all coords alike: the limit on clients' data, and whether ZooKeeper
 * clients need a login (docs/design/sessions.md#the-limit-on-data). Each coord publishes its own as
 * a system znode, and applies the strictest of all members.
 */
import { z } from 'zod';
import { systemAcl } from '#actors/client/system-acl.ts';
import type { ZnodeState } from '#actors/coord/znodes/model/contract.ts';
import type { SecretSource } from '#protocol/auth/keyring.ts';
import type { MemberId } from '#protocol/core/ids.ts';
import type { ZnodeOperation } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { readRecord } from './logins.ts';

export interface AccessSettings {
  /** How much of clients' data this coord's host can hold. */
  readonly capacityBytes: number;
  /** The limit that an operator has written, which replaces the default. */
  readonly limitBytes?: number | undefined;
  readonly requiresLogin: boolean;
}

const coordRecord = z.object({
  /** A restore or an import changes it, and so makes the records in the data obsolete. */
  clusterId: z.string(),
  capacityBytes: z.number(),
  limitBytes: z.number().optional(),
  requiresLogin: z.boolean(),
  /** The clients' data when the coord first ran with this cluster id and this `limitBytes`. */
  foundBytes: z.number(),
});
type CoordRecord = z.output<typeof coordRecord>;

/** A tree that was too large for the default when a coord found it may grow by this factor. */
const HEADROOM_FACTOR = 1.5;

export class CoordSettings {
  limitBytes: number;
  /** The size of the clients' data that existed before the limit did. */
  foundBytes = 0;
  requiresLogin: boolean;
  private readonly member: MemberId;
  private readonly own: AccessSettings | undefined;
  private readonly systemDigest: SecretSource;

  /** Without `own`, as in a simulation, the coord publishes nothing. */
  constructor(member: MemberId, own: AccessSettings | undefined, systemDigest: SecretSource) {
    this.member = member;
    this.own = own;
    this.systemDigest = systemDigest;
    this.limitBytes = own?.limitBytes ?? Number.POSITIVE_INFINITY;
    this.requiresLogin = own?.requiresLogin === true;
  }

  /** Applies the records of the members. Those of coords that were removed no longer count. */
  refresh(state: ZnodeState, clusterId: string): void {
    const { members, observers = [] } = state.configuration;
    const records = [...members, ...observers].flatMap(
      ({ id }) => readCoordRecord(state, id, clusterId) ?? [],
    );
    const all = [...records, ...(this.own ? [this.own] : [])];
    const written = all.flatMap(({ limitBytes }) => limitBytes ?? []);
    const defaults = records.map((one) =>
      Math.max(one.capacityBytes, HEADROOM_FACTOR * one.foundBytes),
    );
    // A limit that an operator has written on any coord replaces all defaults. Until the first
    // record exists both lists can be empty, and there is no limit.
    this.limitBytes = Math.min(...(written.length > 0 ? written : defaults));
    this.foundBytes = Math.max(0, ...records.map(({ foundBytes }) => foundBytes));
    this.requiresLogin = all.some(({ requiresLogin }) => requiresLogin);
  }

  /**
   * Returns the write that brings this coord's record up to date, or else deletes that of a removed
   * coord, if any. The coord must have caught up.
   *
   * `foundBytes` survives a restart. Otherwise a client could fill the tree, wait for a restart,
   * and fill the new headroom too.
   */
  planRecord(
    state: ZnodeState,
    clusterId: string,
    clientBytes: number,
  ): ZnodeOperation | undefined {
    // A new cluster has no system znodes yet, so our record would have no parent.
    if (this.own === undefined || state.exists(treePaths.root) === undefined) return undefined;
    const removed = listRemovedMembers(state);
    if (removed.includes(this.member)) return undefined;
    const { capacityBytes, limitBytes, requiresLogin } = this.own;
    const stored = readCoordRecord(state, this.member, clusterId);
    const foundBytes = stored && stored.limitBytes === limitBytes ? stored.foundBytes : clientBytes;
    const text = JSON.stringify({
      clusterId,
      capacityBytes,
      limitBytes,
      requiresLogin,
      foundBytes,
    });
    if (text === JSON.stringify(stored)) {
      const path = removed.map(treePaths.coord).find((one) => state.exists(one)?.numChildren === 0);
      return path === undefined ? undefined : { kind: 'delete', path, version: -1 };
    }
    const [path, data] = [treePaths.coord(this.member), Buffer.from(text)];
    if (state.exists(path) !== undefined) return { kind: 'set', path, data, version: -1 };
    const acl = systemAcl(this.systemDigest);
    return { kind: 'create', path, data, acl, ephemeral: false, sequential: false };
  }
}

/** Leaves out the numbers above the highest member's, because such a coord may be joining. */
function listRemovedMembers({ configuration }: ZnodeState): MemberId[] {
  const ids = [...configuration.members, ...(configuration.observers ?? [])].map(({ id }) => id);
  const all = Array.from({ length: Math.max(0, ...ids) }, (_, index) => (index + 1) as MemberId);
  return all.filter((id) => !ids.includes(id));
}

function readCoordRecord(
  state: ZnodeState,
  member: MemberId,
  clusterId: string,
): CoordRecord | undefined {
  const record = readRecord(state, treePaths.coord(member), coordRecord.parse);
  return record?.clusterId === clusterId ? record : undefined;
}
