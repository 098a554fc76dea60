/**
 * Checks the one-shot watches of our client: an event needs a watch and a change since its read,
 * and comes before any reply that shows the change. The client finds lost events by comparing
 * Stats, so this checker compares states, and does not predict each event.
 */
import { isGranted, type ModelNode } from '#actors/coord/znodes/testing/naive-tree.ts';
import { permissions } from '#protocol/znodes/operations.ts';
import type { Violations } from '../../core/violations.ts';
import type { TreeOracle } from '../../oracles/tree-oracle.ts';
import {
  type Call,
  format,
  type SessionHistory,
  type WatchEvent,
} from '../../records/znode-history.ts';
import { ReadChecker } from './reads.ts';

interface Watch {
  readonly path: string;
  readonly isOfChildren: boolean;
  /** The zxid of the read that set the watch, and the znode then. */
  readonly zxid: number;
  readonly node: ModelNode | undefined;
}

export class NatsWatchChecker {
  private readonly session: SessionHistory;
  private readonly tree: TreeOracle;
  private readonly violations: Violations;
  private readonly reads: ReadChecker;
  /** By the kind of the read and its path. */
  private readonly watches = new Map<string, Watch>();
  /** Watches that may get a second event: the client finds a lost deletion once for each watch. */
  private readonly spare = new Set<Watch>();
  private hasEnded = false;

  constructor(session: SessionHistory, tree: TreeOracle, violations: Violations) {
    this.session = session;
    this.tree = tree;
    this.violations = violations;
    this.reads = new ReadChecker(session, tree, violations);
  }

  check(): void {
    for (const observation of this.session.observations) {
      if (observation === 'disconnected') this.hasEnded = true;
      else if ('request' in observation) this.checkReply(observation);
      else this.checkEvent(observation);
    }
    if (this.session.endedBySlot !== undefined) this.checkHeldEvents();
  }

  /** When its session ends, the client still delivers the events that have reached it. */
  private checkHeldEvents(): void {
    for (const watch of this.watches.values())
      for (const event of this.session.arrivedEvents)
        if (fires(event, watch) && this.isDue(watch, event.zxid, Infinity))
          this.violations.report(
            'watch-events',
            `${this.session.client} received the event ${format(event)}, but never delivered it`,
          );
  }

  private checkEvent(event: WatchEvent): void {
    const { type, path, zxid } = event;
    let hasCause = false;
    for (const [key, watch] of this.watches) {
      if (!fires(event, watch)) continue;
      this.watches.delete(key);
      if (hasCause && type === 'deleted') this.spare.add(watch);
      // The client does not know the zxid of a deletion whose event was lost.
      const versions = this.tree.listVersions(
        path,
        watch.zxid,
        type === 'deleted' ? Infinity : zxid,
      );
      hasCause ||= versions.some((node) => hasChanged(watch, node));
      // One multi may create and delete the znode.
      hasCause ||= watch.node === undefined && versions.length > 1;
    }
    hasCause ||= [...this.spare].some((watch) => fires(event, watch) && this.spare.delete(watch));
    if (!hasCause)
      this.violations.report(
        'watch-events',
        `${this.session.client} got the event ${format(event)} without a watch on such a change`,
      );
  }

  private checkReply(call: Required<Call>): void {
    const { request, reply } = call;
    const zxid = this.reads.findZxid(call, call.sessionZxidBefore);
    if (zxid === undefined) return;
    for (const watch of this.watches.values())
      if (this.isDue(watch, zxid, this.tree.getZxidAfter(reply.lastSlot)))
        this.violations.report(
          'watch-before-reply',
          `${this.session.describe(call)} before the event of its ${watch.isOfChildren ? 'child' : 'data'} watch on ${watch.path} from zxid ${watch.zxid}`,
        );
    if (reply.error !== undefined || !('watch' in request && request.watch)) return;
    const { kind, path } = request;
    const node = this.tree.find(path, zxid);
    this.watches.set(`${kind} ${path}`, { path, isOfChildren: kind === 'children', zxid, node });
  }

  /** `lastZxid` bounds the state with which the client may have compared the watch. */
  private isDue(watch: Watch, zxid: number, lastZxid: number): boolean {
    const { tree, session } = this;
    const { path } = watch;
    if (zxid <= watch.zxid || !hasChanged(watch, tree.find(path, zxid))) return false;
    // At the end of its session the client delivers what it holds, but cannot look for lost events.
    if (
      this.hasEnded &&
      !session.arrivedEvents.some((event) => fires(event, watch) && event.zxid <= zxid)
    )
      return false;
    // As with ZooKeeper, a client misses a znode that comes and goes while it is disconnected.
    if (watch.node === undefined && tree.listVersions(path, zxid, lastZxid).includes(undefined))
      return false;
    // A change that the client may not read uses up the watch, even if the same multi undoes it.
    const firstChange = tree.changes.find((one) => one.path === path && one.zxid > watch.zxid);
    return [firstChange, ...tree.listVersions(path, watch.zxid, lastZxid)].every(
      (one) => one === undefined || isGranted(one.acl, permissions.read, session.identities),
    );
  }
}

function fires({ type, path, zxid }: WatchEvent, watch: Watch): boolean {
  const isOfKind = type === 'deleted' || watch.isOfChildren === (type === 'childrenChanged');
  return watch.path === path && isOfKind && zxid > watch.zxid;
}

function hasChanged({ node: before, isOfChildren }: Watch, node: ModelNode | undefined): boolean {
  return isOfChildren ? node?.pzxid !== before?.pzxid : node?.mzxid !== before?.mzxid;
}
