/**
 * Checks the watches of a ZooKeeper session. The log and the replies determine exactly which events
 * each connection must get, in which order, and before which reply.
 */
import { isGranted } from '#actors/coord/znodes/testing/naive-tree.ts';
import { permissions, type TreeEvent } from '#protocol/znodes/operations.ts';
import { formatEvent, type TreeChange, type TreeOracle } from '../../oracles/tree-oracle.ts';
import { WatchSet } from '../../records/watch-set.ts';
import {
  type Call,
  format,
  type Request,
  type SessionHistory,
  type WatchEvent,
  type WatchKind,
} from '../../records/znode-history.ts';
import type { World } from '../../world/world.ts';
import { refusals } from './writes.ts';

export class ZookeeperWatchChecker {
  private readonly session: SessionHistory;
  private readonly tree: TreeOracle;
  private readonly world: World;
  /** What the coord must hold for the current connection. */
  private watches = new WatchSet();
  /** Index of the first change that has not been matched against the watches. */
  private position = 0;
  /** The events that have come ahead of the reply to `setWatches`. */
  private missed: string[] = [];

  constructor(session: SessionHistory, tree: TreeOracle, world: World) {
    this.session = session;
    this.tree = tree;
    this.world = world;
  }

  check(): void {
    for (const observation of this.session.observations) {
      if (observation === 'disconnected') {
        this.watches = new WatchSet();
        this.missed = [];
      } else if ('request' in observation) this.checkReply(observation);
      else if (observation.zxid === -1) this.missed.push(formatEvent(observation));
      else this.checkEvent(observation);
    }
  }

  private checkEvent(event: WatchEvent): void {
    const due = this.takeDue(event.zxid);
    if (due?.zxid !== event.zxid || formatEvent(due) !== formatEvent(event))
      this.report(
        `${this.session.client} got the event ${format(event)}, but ${format(due)} was due`,
      );
  }

  private checkReply(call: Required<Call>): void {
    const { session, watches } = this;
    const { request, reply } = call;
    if (reply.zxid === undefined || refusals.has(reply.error) || request.kind === 'close') return;
    const due = this.takeDue(reply.zxid);
    if (due !== undefined)
      this.world.violations.report(
        'watch-before-reply',
        `${session.describe(call)} before the event ${format(due)}`,
      );
    if (request.kind === 'removeWatches' || request.kind === 'checkWatches') {
      const error = watches.has(request.watchKind, request.path) ? undefined : 'NO_WATCHER';
      if (reply.error !== error)
        this.report(`${session.describe(call)} instead of ${error ?? 'success'}`);
    }
    const expected = request.kind === 'setWatches' ? this.setWatches(request, reply.zxid) : [];
    const missed = this.missed.splice(0);
    if (String(missed.sort()) !== String(expected.sort()))
      this.report(
        `${session.describe(call)} after the events [${missed}] instead of [${expected}]`,
      );
    watches.update(request, reply);
  }

  /** Sets the watches of unchanged znodes again, and returns the events of the others. */
  private setWatches(
    { paths, seenZxid }: Extract<Request, { kind: 'setWatches' }>,
    zxid: number,
  ): string[] {
    const events: string[] = [];
    for (const kind of Object.keys(paths) as WatchKind[])
      for (const path of paths[kind]) {
        const node = this.tree.find(path, zxid);
        const types: Partial<Record<WatchKind, TreeEvent['type'] | false>> = {
          data: node === undefined ? 'deleted' : node.mzxid > seenZxid && 'dataChanged',
          exist: node !== undefined && 'created',
          child: node === undefined ? 'deleted' : node.pzxid > seenZxid && 'childrenChanged',
        };
        const type = types[kind];
        if (!type) this.watches.paths[kind].add(path);
        else if (node === undefined || this.mayRead(node)) events.push(formatEvent({ type, path }));
      }
    if (events.length > 0) this.world.situations.reach('a watch fires after a reconnect');
    return events;
  }

  /** Advances to the next change up to `zxid` that the client must be told of. */
  private takeDue(zxid: number): TreeChange | undefined {
    const { changes } = this.tree;
    while (this.position < changes.length && changes[this.position]!.zxid <= zxid) {
      const change = changes[this.position++]!;
      if (!this.watches.fire(change)) continue;
      if (this.mayRead(change)) return change;
      this.world.situations.reach('an ACL withholds a watch event');
    }
    return undefined;
  }

  private mayRead({ acl }: Pick<TreeChange, 'acl'>): boolean {
    return isGranted(acl, permissions.read, this.session.identities);
  }

  private report(text: string): void {
    this.world.violations.report('watch-events', text);
  }
}
