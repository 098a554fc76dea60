/**
 * The client side of inspection: acquires and renews leases, and delivers the published events. If
 * a process stops answering, the listener reports its actors as stopped on its behalf.
 */
import { z } from 'zod';
import type {
  Clock,
  Delivery,
  Random,
  Subscription,
  Timer,
  Transport,
} from '#actors/ports/actor.ts';
import {
  type InspectionEvent,
  type InspectStartInput,
  inspectionEventSchema,
  parseEventRun,
  type SnapshotEvent,
} from '#protocol/cluster/inspection-api.ts';
import { decode, encode } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { parseRequest } from '#protocol/core/validation.ts';
import {
  ANY_HOST,
  createSubjects,
  hostWritableInbox,
  type Subjects,
} from '#protocol/nats/subjects.ts';
import { STATELY_INSPECT_VERSION } from './events.ts';

/** Shorter than the lease requires, because the replies double as heartbeats of the processes. */
const RENEW_MS = 1000;
/** A process counts as dead after this many unanswered renewals. A busy process may answer late. */
const MISSED_MAX = 3;
/**
 * The event type of the snapshots that the listener synthesizes for the actors of a dead process.
 */
export const PROCESS_SILENT = 'mesozoo.process.silent';

/**
 * Replies are validated, because joined hosts answer too, and a master runs a listener for the web
 * UI.
 */
const replySchema = z.union([
  z.object({ error: z.object({ code: z.string(), message: z.string() }) }),
  z.object({ process: z.string(), runId: z.string().optional() }),
]);

export interface ListenerOptions {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly random: Random;
  readonly cluster: string;
  /** The subjects to subscribe to. Defaults to all inspection events. */
  readonly subjects?: readonly string[];
  onEvent(event: InspectionEvent): void;
  /** Called whenever the current error changes, with undefined when it clears. */
  onErrorChange(message: string | undefined): void;
}

export type SourceHandlers = Pick<ListenerOptions, 'onEvent' | 'onErrorChange'>;

/** What delivers inspection events: this listener, or a watcher of the runs of a workflow. */
export type InspectionSource = Pick<InspectionListener, 'watch' | 'resync' | 'end'>;
export type CreateSource = (handlers: SourceHandlers) => InspectionSource;

interface ProcessState {
  missed: number;
  /** The time of its last reply or event. Its actors' states are unknown from then on. */
  heardAtMs: number;
  /** Undefined until the first reply or event that carries it. */
  runId: string | undefined;
  /** The last state of each actor, for the snapshot that reports it as stopped. */
  readonly actors: Map<string, unknown>;
}

export class InspectionListener {
  private readonly options: ListenerOptions;
  private readonly subjects: Subjects;
  private readonly inbox: string;
  private readonly subscriptions: Subscription[];
  private targets: readonly InspectStartInput[] = [];
  /** Lease ids by target key. */
  private leases = new Map<string, string>();
  private readonly processes = new Map<string, ProcessState>();
  /** The process that last reported each actor. */
  private readonly owners = new Map<string, string>();
  private readonly deadProcesses = new Set<string>();
  private timer: Timer | undefined;
  private currentError: string | undefined;
  /** Renewal rounds since the last reply from any process. */
  private unanswered = 0;
  private syntheticEventCount = 0;
  private ended = false;

  constructor(options: ListenerOptions) {
    const { transport, random, cluster } = options;
    this.options = options;
    this.subjects = createSubjects(cluster);
    this.inbox = `${hostWritableInbox(transport.inbox, ANY_HOST)}.inspect-${Buffer.from(random.bytes(6)).toString('hex')}`;
    this.subscriptions = [
      ...(options.subjects ?? [this.subjects.inspectAll()]).map((subject) =>
        transport.subscribe(subject, (delivery) => this.handleEvent(delivery)),
      ),
      transport.subscribe(this.inbox, ({ payload, status }) => {
        // A message with a status comes from NATS itself ("no responders"). `renew` reports that
        // silence.
        if (status === undefined) this.handleReply(payload);
      }),
    ];
    transport.onConnection((connected) => this.onConnectionChange(connected));
  }

  /** Replaces the set of inspected targets. */
  watch(targets: readonly InspectStartInput[]): void {
    const before = this.leases;
    this.targets = targets;
    this.leases = new Map(
      targets.map((each) => [
        toTargetKey(each),
        before.get(toTargetKey(each)) ?? this.generateLeaseId(),
      ]),
    );
    for (const each of targets) if (!before.has(toTargetKey(each))) this.requestLease(each);
    this.timer ??= this.options.clock.after(RENEW_MS, () => this.renew());
  }

  /** Requests the initial snapshots again for targets that are already watched. */
  resync(targets: readonly InspectStartInput[]): void {
    for (const each of targets) {
      if (!this.leases.has(toTargetKey(each))) continue;
      this.leases.set(toTargetKey(each), this.generateLeaseId());
      this.requestLease(each);
    }
  }

  end(): void {
    this.ended = true;
    this.timer?.cancel();
    for (const subscription of this.subscriptions) subscription.unsubscribe();
  }

  private requestLease(targets: InspectStartInput, wantsReplies = true): void {
    const { transport } = this.options;
    const request = { ...targets, lease: this.leases.get(toTargetKey(targets)) };
    const options = wantsReplies ? { reply: this.inbox } : {};
    transport.publish(this.subjects.inspectStart(), encode(request, 'json'), options);
  }

  private renew(): void {
    this.timer = this.options.clock.after(RENEW_MS, () => this.renew());
    if (!this.options.transport.isConnected()) return;
    if (this.unanswered >= MISSED_MAX) this.reportError('no process answers inspection requests');
    this.unanswered += 1;
    for (const [name, process] of this.processes) {
      process.missed += 1;
      if (process.missed > MISSED_MAX) this.handleDeadProcess(name, process);
    }
    // Every process of the cluster replies, and one reply is enough as its heartbeat.
    for (const [index, each] of this.targets.entries()) this.requestLease(each, index === 0);
  }

  private handleReply(payload: Uint8Array): void {
    const value = this.tryParse('an answer', () =>
      parseRequest(replySchema, decode(payload).value),
    );
    if (value === undefined) return;
    if ('error' in value) {
      this.reportError(`${value.error.code}: ${value.error.message}`);
      return;
    }
    this.unanswered = 0;
    this.reportError(undefined);
    const name = value.process;
    this.getOrAddProcess(name).missed = 0;
    this.trackRun(name, value.runId);
    // The process was only paused. It may still hold the old leases, and its events since then are
    // lost.
    if (this.deadProcesses.delete(name)) this.resync(this.targets);
  }

  private handleEvent({ subject, payload }: Delivery): void {
    const event = this.tryParse(`an event on ${subject}`, () => parseEvent(payload));
    if (event === undefined) return;
    const { sessionId, process: name } = event;
    this.trackRun(name, parseEventRun(event));
    if (event.type !== '@xstate.event') {
      const { status, value } = event.snapshot;
      const owner = this.owners.get(sessionId);
      const isElsewhere = owner !== undefined && owner !== name;
      // The actor has moved to another process, so ignore the stop event of the previous one.
      if (status === 'stopped' && isElsewhere) return;
      // Stop tracking an actor that has finished, so that it is not reported as stopped again when
      // its process dies.
      if (status === 'active') this.trackActor(sessionId, name, value);
      else if (!isElsewhere) this.untrackActor(sessionId, name);
    }
    this.options.onEvent(event);
  }

  /**
   * Reports and drops a malformed message by returning undefined. Any client may publish on these
   * subjects.
   */
  private tryParse<Value>(description: string, parse: () => Value): Value | undefined {
    try {
      return parse();
    } catch (error) {
      this.reportError(`${description} is malformed and was dropped: ${(error as Error).message}`);
      return undefined;
    }
  }

  /** Notes a sign of life. After a restart, reports the actors of the previous run as stopped. */
  private trackRun(name: string, runId: string | undefined): void {
    if (runId === undefined) return;
    const process = this.getOrAddProcess(name);
    if (process.runId !== undefined && process.runId !== runId)
      this.reportActorsStopped(name, process);
    process.runId = runId;
    process.heardAtMs = this.options.clock.wallMs();
  }

  private trackActor(sessionId: string, name: string, state: unknown): void {
    const before = this.owners.get(sessionId);
    if (before !== undefined && before !== name)
      this.processes.get(before)?.actors.delete(sessionId);
    this.owners.set(sessionId, name);
    this.getOrAddProcess(name).actors.set(sessionId, state);
  }

  private untrackActor(sessionId: string, name: string): void {
    this.owners.delete(sessionId);
    this.processes.get(name)?.actors.delete(sessionId);
  }

  private getOrAddProcess(name: string): ProcessState {
    return this.processes.getOrInsertComputed(name, () => ({
      missed: 0,
      heardAtMs: this.options.clock.wallMs(),
      runId: undefined,
      actors: new Map(),
    }));
  }

  private handleDeadProcess(name: string, process: ProcessState): void {
    this.processes.delete(name);
    this.deadProcesses.add(name);
    this.reportActorsStopped(name, process);
  }

  private reportActorsStopped(name: string, process: ProcessState): void {
    const nowMs = this.options.clock.wallMs();
    const actors = [...process.actors];
    process.actors.clear();
    for (const [sessionId, value] of actors) {
      this.owners.delete(sessionId);
      this.syntheticEventCount += 1;
      const event: SnapshotEvent = {
        type: '@xstate.snapshot',
        sessionId,
        rootId: sessionId,
        createdAt: String(nowMs),
        id: `${this.inbox}-${this.syntheticEventCount}`,
        _version: STATELY_INSPECT_VERSION,
        process: name,
        event: { type: PROCESS_SILENT },
        snapshot: { status: 'stopped', value, since: process.heardAtMs },
      };
      this.options.onEvent(event);
    }
  }

  private onConnectionChange(connected: boolean): void {
    if (this.ended) return;
    this.reportError(connected ? undefined : 'the connection to NATS is lost');
    if (!connected) return;
    for (const process of this.processes.values()) process.missed = 0;
    this.resync(this.targets);
  }

  private generateLeaseId(): string {
    return Buffer.from(this.options.random.bytes(9)).toString('base64url');
  }

  private reportError(message: string | undefined): void {
    if (message === this.currentError) return;
    this.currentError = message;
    this.options.onErrorChange(message);
  }
}

/** Unknown fields are passed through, so the event must be JSON, which can be serialized again. */
function parseEvent(payload: Uint8Array): InspectionEvent {
  const { format, value } = decode(payload);
  if (format !== 'json') throw new MesozooError('BAD_REQUEST', 'expected JSON');
  parseRequest(inspectionEventSchema, value);
  return value as unknown as InspectionEvent;
}

function toTargetKey({ kind, id, detail }: InspectStartInput): string {
  return JSON.stringify([kind, id, detail]);
}
