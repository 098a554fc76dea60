/**
 * Replays the log on the reference model, and reports each result or event that differs from the
 * coords'. All replicas would share such a bug, so their digests cannot show it. The oracle keeps
 * every version of every znode, with which the checkers judge what the clients got.
 */
import { isDeepStrictEqual } from 'node:util';
import { decodeLargeWrite } from '#actors/coord/znodes/codec/operation-codec.ts';
import type { Applied } from '#actors/coord/znodes/model/contract.ts';
import { runAtOnce } from '#actors/coord/znodes/model/steps.ts';
import { decodeEntry, decodeOperation } from '#actors/coord/znodes/testing/codecs.ts';
import { formatResult } from '#actors/coord/znodes/testing/naive-model.ts';
import { type ModelNode, NaiveTree } from '#actors/coord/znodes/testing/naive-tree.ts';
import type {
  Configuration,
  Identity,
  Operation,
  TreeEvent,
  WriteOperation,
  WritePart,
} from '#protocol/znodes/operations.ts';
import type { StatBody } from '#protocol/znodes/znode-api.ts';
import { format } from '../records/znode-history.ts';
import type { World } from '../world/world.ts';
import type { AppliedSlot } from './log-oracle.ts';

export interface TreeChange extends Required<TreeEvent> {
  readonly zxid: number;
}

/** A write that has used its number, with the model's result. */
export interface ExecutedWrite {
  readonly zxid: number;
  readonly identities: readonly Identity[];
  readonly body: WriteOperation;
  readonly error: string | undefined;
  readonly written: NaiveTree['written'];
}

export interface LoggedSession {
  /** The zxids of its opening and its end. See `allowsUnnumberedOpenings` for further ones. */
  readonly bounds: number[];
  readonly writes: ExecutedWrite[];
  parts: Uint8Array[];
}

interface Version {
  readonly zxid: number;
  readonly node: ModelNode | undefined;
}

/** With these errors a write does not reach the tree; checkers/znodes/session-order.ts judges them. */
const sessionErrors = new Set(['SEQUENCE_GAP', 'SESSION_MOVED', 'SESSION_EXPIRED']);

export class TreeOracle {
  readonly model = new NaiveTree();
  readonly changes: TreeChange[] = [];
  readonly sessions = new Map<string, LoggedSession>();
  readonly writesByZxid = new Map<number, ExecutedWrite>();
  /** The versions of /zookeeper/config. */
  readonly configurations: (Configuration & { readonly zxid: number; readonly slot: number })[] =
    [];
  private readonly world: World;
  private readonly versions = new Map<string, Version[]>();
  private readonly zxidsBySlot: number[] = [0];

  constructor(world: World) {
    this.world = world;
    this.recordChanges();
  }

  slot({ slot, value, applied }: AppliedSlot): void {
    const { model } = this;
    if (typeof value !== 'string') {
      const { wallMs, operations } = decodeEntry(value);
      for (const [index, outcome] of applied.entries()) {
        model.begin(model.zxid + 1, wallMs);
        if (!outcome.repeat) this.apply(decodeOperation(operations[index]!), outcome);
        this.compare('events', outcome.events.map(formatEvent), model.events.map(formatEvent));
        this.recordChanges();
      }
    } else if (applied.length > 0)
      this.configurations.push({ ...JSON.parse(value).configuration, zxid: ++model.zxid, slot });
    this.zxidsBySlot[slot] = model.zxid;
  }

  getZxidAfter(slot: number): number {
    return this.zxidsBySlot[slot] ?? this.model.zxid;
  }

  /** Returns the znode as it was after `zxid`. */
  find(path: string, zxid: number): ModelNode | undefined {
    return this.versions.get(path)?.findLast((version) => version.zxid <= zxid)?.node;
  }

  /** Lists the states of a path from `fromZxid` to `toZxid`, both included. */
  listVersions(path: string, fromZxid: number, toZxid: number): (ModelNode | undefined)[] {
    const later = this.versions.get(path)?.filter(({ zxid }) => zxid > fromZxid && zxid <= toZxid);
    return [this.find(path, fromZxid), ...(later ?? []).map(({ node }) => node)];
  }

  /** Lists a znode other than the root, and its descendants, as they were after `zxid`. */
  listSubtree(path: string, zxid: number): { path: string; node: ModelNode }[] {
    const node = this.find(path, zxid);
    if (node === undefined) return [];
    return [
      { path, node },
      ...node.children.flatMap((name) => this.listSubtree(`${path}/${name}`, zxid)),
    ];
  }

  isOpen(id: string, zxid = this.model.zxid): boolean {
    const bounds = this.sessions.get(id)?.bounds ?? [];
    return bounds.filter((bound) => bound <= zxid).length % 2 === 1;
  }

  private apply({ body, identities }: Operation, outcome: Applied): void {
    const { result, session, zxid } = outcome;
    this.compare('zxid', zxid, this.model.zxid);
    if (result.kind === 'session') {
      const id = outcome.created ?? session;
      const logged = this.sessions.get(id) ?? { bounds: [], writes: [], parts: [] };
      this.sessions.set(id, logged);
      if (!this.isOpen(id)) logged.bounds.push(zxid);
      logged.parts = [];
    } else if (result.kind === 'closed') {
      this.sessions.get(session)!.bounds.push(zxid);
      this.model.removeEphemerals(session);
    }
    if (result.kind === 'error' && sessionErrors.has(result.error.code)) return;
    if (body.kind === 'part') this.addPart(body, outcome);
    else if (body.kind === 'multi' || 'path' in body) this.write(body, identities, outcome);
  }

  private addPart({ bytes, isLast }: WritePart, outcome: Applied): void {
    const { parts } = this.sessions.get(outcome.session)!;
    parts.push(Uint8Array.from(bytes));
    if (!isLast) return;
    this.world.situations.reach('a write is replicated in parts');
    const { body, identities } = runAtOnce(decodeLargeWrite(Buffer.concat(parts.splice(0))));
    this.write(body, identities, outcome);
  }

  private write(
    body: WriteOperation,
    identities: readonly Identity[],
    { session, result, zxid }: Applied,
  ): void {
    const { model } = this;
    const answer = this.isOpen(session)
      ? model.write({ session, identities }, body)
      : 'SESSION_EXPIRED';
    this.compare('result', formatResult(result), answer);
    const error = result.kind === 'error' ? result.error.code : undefined;
    const write = { zxid, identities, body, error, written: model.written };
    this.sessions.get(session)?.writes.push(write);
    this.writesByZxid.set(zxid, write);
    if (body.kind === 'multi' && body.operations[0]?.kind === 'removeStale')
      this.world.situations.reach('a container or TTL znode is due');
  }

  private recordChanges(): void {
    const { zxid, nodes, replaced, events } = this.model;
    for (const event of events) this.changes.push({ ...event, zxid });
    for (const path of replaced.keys()) {
      if (!this.versions.has(path)) this.versions.set(path, []);
      this.versions.get(path)!.push({ zxid, node: nodes.get(path) });
    }
  }

  private compare(what: string, actual: unknown, expected: unknown): void {
    if (isDeepStrictEqual(actual, expected)) return;
    this.world.violations.report(
      'tree-model',
      `operation ${this.model.zxid} has the ${what} ${format(actual)}, but the model has ${format(expected)}`,
    );
  }
}

export function formatEvent({ type, path }: TreeEvent): string {
  return `${type} ${path}`;
}

export function toStat(node: ModelNode): StatBody {
  return {
    czxid: node.czxid,
    mzxid: node.mzxid,
    pzxid: node.pzxid,
    ctimeMs: node.ctimeMs,
    mtimeMs: node.mtimeMs,
    version: node.version,
    cversion: node.cversion,
    aversion: node.aversion,
    ephemeralOwner: node.owner,
    dataLength: node.data.length,
    numChildren: node.children.length,
  };
}
