/**
 * A contender in a wait queue: the common core of locks, read-write locks, semaphores and leader election. The statechart
 * machines/quorum/contender.ts owns its state; this class implements the chart's actions.
 *
 * Each contender creates an ephemeral sequential znode and watches only the znode that blocks it. This avoids the herd
 * effect, and the sequence numbers make the queue fair.
 *
 * A contender holds the lock from `onAcquired` until `leave` or `onLost`. `onLost` is called when the session expires,
 * when another client deletes the znode, or when the session lease runs out (session/lease.ts), which happens before
 * any other contender can acquire. A paused process learns of the loss too late: only the fencing token protects what it
 * accesses in the meantime.
 */
import {
  type ContenderEffect,
  type ContenderEvent,
  type ContenderState,
  contenderEffects,
  contenderMachine,
  initialContender,
} from '#machines/quorum/contender.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { Zxid } from '#protocol/core/ids.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import { ChartRunner } from '../../core/chart-runner.ts';
import { SharedChart } from '../../core/shared-chart.ts';
import type { Timer } from '../../ports/actor.ts';
import { leaseRemainingMs } from '../session/lease.ts';
import {
  deleteNode,
  ensurePath,
  listChildren,
  type RecipeDeps,
  requestWithRetry,
  sessionClosedError,
} from './common.ts';
import { createProtectedPrefix, parseWaitQueue, type QueuedNode } from './wait-queue.ts';

export interface ContenderOptions {
  /** The persistent parent znode of the wait queue. Created if missing. */
  readonly parent: string;
  /** This contender's kind, which is part of its znode's name. */
  readonly kind: string;
  /** All kinds that belong to the queue. */
  readonly kinds: readonly string[];
  /** Stored in the contender's znode. */
  readonly data?: string | Uint8Array;
  /** ACL of the contender's znode. Defaults to the open ACL. */
  readonly acl?: readonly AclEntry[];
  /**
   * Omits the unique prefix from the name, for readers that expect only the kind and the sequence number. A session may
   * then have only one contender in the queue at a time.
   */
  readonly hasPlainNames?: boolean;
  /**
   * Set this if everything that the holder does is protected by a fencing token. The contender then keeps the lock when
   * its lease runs out (with `isHolding` false), and loses it only with its session or its znode.
   */
  readonly isFenced?: boolean;
  /** Shows the contender in the inspector as `contender.<inspectionId>`. */
  readonly inspectionId?: string;
  /**
   * Returns the znode that blocks the contender at `index`, or undefined if it may acquire. `any` means that any
   * departure may unblock it. It then rechecks at every departure, so only one contender at a time should wait that way.
   */
  readonly findBlocker: (
    queue: readonly QueuedNode[],
    index: number,
  ) => QueuedNode | 'any' | undefined;
}

export interface ContenderHandle {
  /** True if the lock is held and the session cannot have expired yet. */
  readonly isHolding: boolean;
  /** Leaves the queue. No handler is called afterwards. `done` is called once the znode or the session is gone. */
  leave(done?: () => void): void;
}

export interface AcquiredLock {
  readonly path: string;
  /**
   * The fencing token: the znode's czxid, which is greater for each later holder of an exclusive lock. Send it with every
   * write to a protected resource, and have the resource reject tokens lower than the highest it has seen.
   */
  readonly token: Zxid;
}

export interface ContenderHandlers {
  /** Called at most once. */
  onAcquired(lock: AcquiredLock): void;
  /** Called once if the contender ends without `leave`, whether or not it had acquired the lock. */
  onLost(error: MesozooError): void;
}

const contenderChart = new SharedChart<
  ContenderState,
  object,
  undefined,
  ContenderEvent,
  ContenderEffect
>(contenderMachine, contenderEffects, () => undefined);

export class Contender implements ContenderHandle {
  private readonly deps: RecipeDeps;
  private readonly options: ContenderOptions;
  private readonly handlers: ContenderHandlers;
  private readonly prefix: string;
  private readonly chart: ChartRunner<ContenderState, object, ContenderEvent, ContenderEffect>;
  private readonly stateListener: { stop(): void };
  private readonly leaveCallbacks: (() => void)[] = [];
  /** This contender's znode, once it is known to exist. */
  private node: AcquiredLock | undefined;
  private lossCause: MesozooError | undefined;
  /** Watches the blocking znode while waiting, and this contender's own znode while holding. */
  private watch: { stop(): void } | undefined;
  private leaseTimer: Timer | undefined;

  /** Joins the queue immediately. */
  constructor(deps: RecipeDeps, options: ContenderOptions, handlers: ContenderHandlers) {
    this.deps = deps;
    this.options = options;
    this.handlers = handlers;
    // The random prefix lets us recognize our znode if the reply to its creation is lost.
    this.prefix = `${options.hasPlainNames ? '' : createProtectedPrefix(deps.random)}${options.kind}`;
    this.chart = new ChartRunner(contenderChart, initialContender, {
      clock: deps.clock,
      inspection: deps.inspection,
      inspectionId: options.inspectionId,
      runEffect: (effect) => this[effect](),
    });
    this.stateListener = deps.client.onState((state) => {
      if (state === 'expired') this.lose(new MesozooError('SESSION_EXPIRED'));
      if (state === 'closed') this.lose(sessionClosedError());
    });
    this.createNode();
  }

  get isHolding(): boolean {
    const { client, clock } = this.deps;
    return this.chart.state === 'holding' && leaseRemainingMs(client, clock) > 0;
  }

  leave(done?: () => void): void {
    if (this.chart.isDone) {
      if (done !== undefined) this.deps.clock.after(0, done);
      return;
    }
    if (done !== undefined) this.leaveCallbacks.push(done);
    if (this.chart.can('LEAVE_REQUESTED')) this.chart.send('LEAVE_REQUESTED');
  }

  // ── Entering ──────────────────────────────────────────────────────────────────────────────────────────────

  private createNode(): void {
    const { parent, data, acl } = this.options;
    // The chart can be done before any of the replies below arrives, because the session may expire
    // or be closed meanwhile. If `leave` is called meanwhile, the chart waits in `cancelling` until
    // we know whether a znode was created.
    const request = {
      path: `${parent}/${this.prefix}`,
      ephemeral: true,
      sequential: true,
      data: data ?? '',
      ...(acl !== undefined && { acl: [...acl] }),
    };
    this.deps.client.request('create', request, (result) => {
      if (this.chart.isDone) return;
      if (result.ok) this.handleCreated(result.value.path, result.value.stat.czxid);
      else if (result.error.code === 'NO_NODE') this.unlessCancelling(() => this.createParent());
      else if (!result.error.definite) this.findOwnNode();
      else this.lose(result.error);
    });
  }

  private handleCreated(path: string, czxid: number): void {
    this.node = { path, token: czxid as Zxid };
    this.chart.send('NODE_CREATED');
  }

  /** Called when it is certain that no znode was created. A contender that is cancelling has then left. */
  private unlessCancelling(retry: () => void): void {
    if (this.chart.state === 'cancelling') this.chart.send('NODE_GONE');
    else retry();
  }

  private createParent(): void {
    ensurePath(this.deps, this.options.parent, (error) => {
      if (this.chart.isDone) return;
      if (error !== undefined) this.lose(error);
      else this.unlessCancelling(() => this.createNode());
    });
  }

  /** The create may have succeeded although its reply was lost, so search for the znode before trying again. */
  private findOwnNode(): void {
    listChildren(this.deps, this.options.parent, (names) => {
      if (this.chart.isDone) return;
      if (!names.ok) {
        this.lose(names.error);
        return;
      }
      const queue = parseWaitQueue(names.value, [this.options.kind]);
      this.findAmong(queue.flatMap(({ name }) => (name.startsWith(this.prefix) ? [name] : [])));
    });
  }

  /**
   * A name does not prove that a znode is ours: with `hasPlainNames`, all contenders have the same
   * prefix. So we look for the one that our session owns, starting with the newest.
   */
  private findAmong(names: string[]): void {
    const name = names.pop();
    if (name === undefined) {
      this.unlessCancelling(() => this.createNode());
      return;
    }
    const path = `${this.options.parent}/${name}`;
    requestWithRetry(this.deps, 'exists', { path }, (found) => {
      if (this.chart.isDone) return;
      if (!found.ok) {
        this.lose(found.error);
        return;
      }
      const { stat } = found.value;
      if (stat !== undefined && stat.ephemeralOwner === this.deps.client.session)
        this.handleCreated(path, stat.czxid);
      else this.findAmong(names);
    });
  }

  // ── Waiting ───────────────────────────────────────────────────────────────────────────────────────────────

  private checkQueue(): void {
    const { parent, kinds, findBlocker } = this.options;
    const { path } = this.node!;
    this.stopWatching();
    listChildren(this.deps, parent, (names) => {
      // The contender has left or lost its session while the listing was in flight.
      if (this.chart.state !== 'waiting') return;
      if (!names.ok) {
        this.lose(names.error);
        return;
      }
      const queue = parseWaitQueue(names.value, kinds);
      const index = queue.findIndex(({ name }) => path.endsWith(`/${name}`));
      if (index < 0) {
        this.lose(deletedError(path));
        return;
      }
      const blocker = findBlocker(queue, index);
      if (blocker === undefined) this.acquire();
      else if (blocker === 'any') this.watchQueue(names.value);
      // If the blocker's ACL does not let us watch it, we watch the parent's list of children
      // instead.
      else
        this.watchNode(
          `${parent}/${blocker.name}`,
          () => this.checkQueue(),
          () => this.watchQueue(names.value),
        );
    });
  }

  private acquire(): void {
    const { client, clock } = this.deps;
    // The session lease is the time for which the session cannot expire. After a pause it may be
    // nearly over, and we would lose the lock as soon as we had it. So we wait for its renewal.
    if (!this.options.isFenced && leaseRemainingMs(client, clock) <= client.timing.renewalMs)
      this.leaseTimer = clock.after(client.timing.tickMs, () => this.checkQueue());
    else this.chart.send('ACQUIRED');
  }

  /** Calls `onForbidden` if the znode's ACL does not let this session watch it. */
  private watchNode(path: string, onDeleted: () => void, onForbidden?: () => void): void {
    const watch = this.deps.client.follow('exists', path, (result) => {
      if (this.watch !== watch) return;
      if (result.ok && result.value.kind === 'exists' && !result.value.exists) onDeleted();
      else if (!result.ok && result.error.code === 'NO_AUTH') onForbidden?.();
    });
    this.watch = watch;
  }

  /** Checks the queue again as soon as any of the `known` children is gone. */
  private watchQueue(known: readonly string[]): void {
    this.watch?.stop();
    const watch = this.deps.client.follow('children', this.options.parent, (result) => {
      if (this.watch !== watch || !result.ok || result.value.kind !== 'children') return;
      const { children } = result.value;
      if (known.some((name) => !children.includes(name))) this.checkQueue();
    });
    this.watch = watch;
  }

  // ── Holding ───────────────────────────────────────────────────────────────────────────────────────────────

  private watchOwnNode(): void {
    const { path } = this.node!;
    this.watchNode(path, () => this.lose(deletedError(path)));
  }

  private watchLease(): void {
    if (this.options.isFenced) return;
    const { client, clock } = this.deps;
    const remainingMs = leaseRemainingMs(client, clock);
    if (remainingMs > 0)
      this.leaseTimer = clock.after(Math.ceil(remainingMs), () => this.watchLease());
    else
      this.lose(
        new MesozooError(
          'SESSION_EXPIRED',
          'the session may have expired: no majority of the coords has confirmed it within its timeout',
        ),
      );
  }

  private notifyAcquired(): void {
    // `watchLease` may have lost the lock already.
    if (this.chart.state === 'holding') this.handlers.onAcquired(this.node!);
  }

  // ── Ending ────────────────────────────────────────────────────────────────────────────────────────────────

  private stopWatching(): void {
    this.watch?.stop();
    this.watch = undefined;
    this.leaseTimer?.cancel();
    this.leaseTimer = undefined;
  }

  private deleteNode(): void {
    deleteNode(this.deps, this.node!.path, () => {
      if (!this.chart.isDone) this.chart.send('NODE_GONE');
    });
  }

  private lose(cause: MesozooError): void {
    if (this.chart.isDone) return;
    this.lossCause = cause;
    this.chart.send('LOST');
  }

  private finish(): void {
    this.stateListener.stop();
    for (const done of this.leaveCallbacks.splice(0)) done();
  }

  /**
   * We can lose the lock while the session survives, for example when only its lease has run out.
   * Our znode would then block the queue for as long as the session lives, so we delete it.
   */
  private abandonNode(): void {
    if (this.node !== undefined && this.deps.client.session !== undefined)
      deleteNode(this.deps, this.node.path);
  }

  private notifyLost(): void {
    this.handlers.onLost(this.lossCause!);
  }
}

function deletedError(path: string): MesozooError {
  return new MesozooError('NO_NODE', `${path} was deleted by another client`);
}
