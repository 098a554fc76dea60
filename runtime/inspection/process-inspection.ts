/**
 * Exposes the actors of a process for inspection over NATS: grants leases, and publishes the
 * transitions of the actors that they cover. It only reads immutable snapshots, so it runs outside
 * the actors' mailbox.
 */
import type { EventObject } from 'xstate';
import type { Clock, Delivery, Logger, Subscription, Transport } from '#actors/ports/actor.ts';
import type {
  GroupRegistration,
  InspectedActor,
  InspectedGroup,
  Inspection,
  InspectionRegistration,
  WatchableActor,
} from '#actors/ports/inspection.ts';
import { inspectStart } from '#protocol/cluster/inspection-api.ts';
import { limits } from '#protocol/core/limits.ts';
import { createSubjects, type Subjects } from '#protocol/nats/subjects.ts';
import { handleProcessRequest } from '../basics/process-requests.ts';
import { captureActor, EventBuilder } from './events.ts';
import { InitialSnapshotSender } from './initial-snapshots.ts';
import { LeaseTable, type Target } from './leases.ts';
import { Outbox } from './outbox.ts';

export interface InspectionOptions {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly log: Logger;
  /** Runs a function in a later iteration of the event loop. */
  readonly defer: (run: () => void) => void;
  readonly cluster: string;
  /** The display name, unique in the cluster, for example `master-1`. */
  readonly process: string;
}

/**
 * Inspection is suspended for this long after an error, which would otherwise recur at the next
 * lease renewal.
 */
const SUSPEND_AFTER_ERROR_MS = 60_000;

interface Entry {
  readonly actor: WatchableActor;
  unwatch?: (() => void) | undefined;
}

export class ProcessInspection implements Inspection {
  private readonly options: InspectionOptions;
  private readonly subjects: Subjects;
  private readonly leases: LeaseTable;
  private readonly outbox: Outbox;
  private readonly initialSnapshots: InitialSnapshotSender;
  private readonly entries = new Map<string, Entry>();
  private readonly groups = new Set<InspectedGroup>();
  private readonly requests: Subscription;
  /** Distinguishes this run of the process from earlier ones. */
  private readonly runId: string;
  private suspendedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(options: InspectionOptions) {
    const { transport, clock, defer } = options;
    this.options = options;
    this.runId = clock.wallMs().toString(36);
    this.subjects = createSubjects(options.cluster);
    this.leases = new LeaseTable(clock, () => this.updateWatches());
    const onError = (error: unknown) => this.onError(error);
    this.outbox = new Outbox({
      transport,
      subjects: this.subjects,
      builder: new EventBuilder(options.process, this.runId),
      defer,
      onOverflow: (dropped) => this.resync(dropped),
      onError,
    });
    this.initialSnapshots = new InitialSnapshotSender({
      clock,
      list: (target) => this.list(target),
      getDetail: (actor) => this.leases.getDetail(actor),
      send: (actor, detail, dropped) =>
        this.outbox.push({ what: 'begun', capture: this.capture(actor), detail, dropped }),
      isOutboxEmpty: () => this.outbox.size === 0,
      onError,
    });
    this.requests = transport.subscribe(this.subjects.inspectStart(), (delivery) =>
      this.handleRequest(delivery),
    );
    // Events published while disconnected are lost, so resend the snapshots.
    transport.onConnection((connected) => {
      if (connected) this.resync(0);
    });
  }

  get active(): boolean {
    return this.leases.active;
  }

  register(actor: WatchableActor): InspectionRegistration {
    const sessionId = `${actor.kind}.${actor.id}`;
    const entry: Entry = { actor };
    this.entries.set(sessionId, entry);
    if (this.active) {
      this.watchIfLeased(entry);
      this.sendInitialSnapshot(actor);
    }
    return {
      // Keep watching the actor, because its final transition is reported after it unregisters.
      unregister: () => {
        // A successor with the same kind and id may have registered meanwhile.
        if (this.entries.get(sessionId) === entry) this.entries.delete(sessionId);
      },
    };
  }

  registerGroup(group: InspectedGroup): GroupRegistration {
    this.groups.add(group);
    if (this.active) this.resync(0, group.kind);
    return {
      added: (actor) => this.sendInitialSnapshot(actor),
      changed: (actor, event) => this.sendTransition(actor, event),
      removed: (actor) => {
        if (this.leases.getDetail(actor) !== undefined)
          this.outbox.push({ what: 'gone', capture: this.capture(actor) });
      },
      unregister: () => this.groups.delete(group),
    };
  }

  /** Publishes the remaining events. Call this after the actors have stopped. */
  end(): void {
    this.requests.unsubscribe();
    this.initialSnapshots.stop();
    this.outbox.flush();
    this.leases.clear();
  }

  private handleRequest(delivery: Delivery): void {
    handleProcessRequest(delivery, this.options, inspectStart, (request) => {
      const isSuspended = this.options.clock.monotonicMs() < this.suspendedUntilMs;
      if (!isSuspended && this.leases.acquire(request)) this.initialSnapshots.start(request);
      return {
        process: this.options.process,
        runId: this.runId,
        leaseMs: limits.inspectLeaseMs,
        actors: isSuspended ? 0 : this.count(request),
      };
    });
  }

  private updateWatches(): void {
    for (const entry of this.entries.values()) this.watchIfLeased(entry);
    if (this.active) return;
    this.initialSnapshots.stop();
    this.outbox.clear();
  }

  private watchIfLeased(entry: Entry): void {
    const { actor } = entry;
    const leased = this.leases.getDetail(actor) !== undefined;
    if (leased === (entry.unwatch !== undefined)) return;
    entry.unwatch?.();
    entry.unwatch = leased
      ? actor.watch((event, after) =>
          this.sendTransition({ ...actor, snapshot: () => after }, event),
        )
      : undefined;
  }

  private sendInitialSnapshot(actor: InspectedActor): void {
    const detail = this.leases.getDetail(actor);
    if (detail === undefined) return;
    this.initialSnapshots.markSent(actor);
    this.outbox.push({ what: 'begun', capture: this.capture(actor), detail });
  }

  private sendTransition(actor: InspectedActor, event: EventObject): void {
    const detail = this.leases.getDetail(actor);
    if (detail === undefined) return;
    this.initialSnapshots.sendIfPending(actor, detail);
    this.outbox.push({ what: 'changed', capture: this.capture(actor), event, detail });
  }

  /** Resends the initial snapshots of every lease, optionally only for one kind of actor. */
  private resync(dropped: number, kind?: string): void {
    for (const target of this.leases.targets()) {
      if (kind === undefined || target.kind === kind) this.initialSnapshots.start(target, dropped);
      else if (target.kind === undefined) this.initialSnapshots.start({ kind }, dropped);
    }
  }

  private *list(target: Target): Iterable<InspectedActor> {
    const { kind, id } = target;
    if (kind !== undefined && id !== undefined) {
      const found = this.entries.get(`${kind}.${id}`)?.actor ?? this.findInGroups(kind, id);
      if (found !== undefined) yield found;
      return;
    }
    for (const { actor } of this.entries.values())
      if (kind === undefined || actor.kind === kind) yield actor;
    for (const group of this.groups)
      if (kind === undefined || group.kind === kind) yield* group.all();
  }

  private findInGroups(kind: string, id: string): InspectedActor | undefined {
    for (const group of this.groups) {
      const found = group.kind === kind ? group.find(id) : undefined;
      if (found !== undefined) return found;
    }
    return undefined;
  }

  private count({ kind, id }: Target): number {
    if (id !== undefined) return [...this.list({ kind, id })].length;
    let count = 0;
    for (const { actor } of this.entries.values())
      if (kind === undefined || actor.kind === kind) count += 1;
    for (const group of this.groups)
      if (kind === undefined || group.kind === kind) count += group.size;
    return count;
  }

  private capture(actor: InspectedActor) {
    return captureActor(actor, this.options.clock.wallMs());
  }

  /**
   * An inspection error must not crash the process. Logs it and suspends inspection for a while.
   */
  private onError(error: unknown): void {
    const suspendMs = SUSPEND_AFTER_ERROR_MS;
    this.options.log.error('inspection failed and is suspended', { error, restMs: suspendMs });
    this.suspendedUntilMs = this.options.clock.monotonicMs() + suspendMs;
    this.leases.clear();
  }
}
