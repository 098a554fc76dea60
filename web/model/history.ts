/**
 * The inspector's bounded history of actors and their steps, in time order. All views read from it,
 * for the present and the past. The oldest steps are evicted.
 */

import type {
  EventObject,
  InspectedSnapshot,
  InspectionEvent,
  LiveItem,
  StateValue,
} from './inspector-protocol.ts';
import { formatStateValue } from './state-value.ts';

/** One event of one actor, with the states before and after it. */
export interface Step {
  /** The arrival sequence number, which orders steps with equal `at`. */
  readonly number: number;
  readonly at: number;
  readonly actorId: string;
  /** Undefined if only the actor's state was reported. */
  readonly event: EventObject | undefined;
  readonly sourceId: string | undefined;
  readonly from: StateValue | undefined;
  readonly fromText: string;
  readonly to: StateValue | undefined;
  readonly toText: string;
  readonly status: string;
  readonly snapshot: InspectedSnapshot;
  /** When the actor entered the state `to`. */
  readonly since: number;
}

export interface Actor {
  /** `<kind>.<id>` */
  readonly sessionId: string;
  readonly kind: string;
  readonly id: string;
  /** The display name: the id, unless the actor has reported another. */
  name: string;
  /** The order in which actors were first seen. */
  readonly arrival: number;
  definition: string | undefined;
  /** In time order; never empty. */
  readonly steps: Step[];
}

/** A point in the history, inclusive. */
export interface Moment {
  readonly at: number;
  /** Among steps of the same millisecond, includes those up to this number. */
  readonly number: number;
}

/** A step takes about 400 bytes. */
export const stepsMax = 200_000;

export class History {
  readonly actors = new Map<string, Actor>();
  /** In time order. */
  readonly steps: Step[] = [];
  private readonly definitions = new Map<string, string>();
  /**
   * By actor: an event whose snapshot has not arrived yet. The two arrive as separate messages, and
   * together they make one step.
   */
  private readonly pending = new Map<
    string,
    { event: EventObject; sourceId?: string; at: number }
  >();
  private nextNumber = 1;
  private nextArrival = 0;
  /**
   * The highest event number received from each process run: now, and before the last reconnect.
   */
  private readonly receivedUpTo = new Map<string, number>();
  private replayedUpTo: ReadonlyMap<string, number> = new Map();
  private readonly max: number;

  constructor(max = stepsMax) {
    this.max = max;
  }

  add(items: readonly LiveItem[]): void {
    for (const item of items) this.addOne(item);
    if (this.steps.length > this.max) this.evictOldest();
  }

  /**
   * Called after a reconnect, when the server replays its buffer. Events already received are then
   * skipped.
   */
  resume(): void {
    this.replayedUpTo = new Map(this.receivedUpTo);
    this.pending.clear();
  }

  /** Sets the definition of each kind, until one of its actors sends another. */
  addDefinitions(byKind: Readonly<Record<string, string>>): void {
    for (const [kind, definition] of Object.entries(byKind)) this.definitions.set(kind, definition);
  }

  /**
   * Returns the actor's machine definition, or else the latest of its kind: a stopped actor can no
   * longer send its own.
   */
  getDefinition(sessionId: string): string | undefined {
    return this.actors.get(sessionId)?.definition ?? this.definitions.get(splitId(sessionId).kind);
  }

  /**
   * Returns the actor's last step up to a moment, or up to now. Undefined if the actor did not
   * exist yet. A process is reported as silent seconds after its last message, and that report
   * also covers those seconds.
   */
  stepAt(actor: Actor, moment: Moment | undefined): Step | undefined {
    if (moment === undefined) return actor.steps.at(-1);
    const count = countUntil(actor.steps, moment);
    const [last, next] = [actor.steps[count - 1], actor.steps[count]];
    // The two times come from different clocks, so the moment of a step always shows that step.
    const isUnheard = last && next && isSilent(next) && moment.at > Math.max(next.since, last.at);
    return isUnheard ? next : last;
  }

  private addOne({ at, event }: LiveItem): void {
    const isReplayed = this.isReplayed(event);
    // A replayed event of an actor that has been evicted.
    if (isReplayed && !this.actors.has(event.sessionId)) return;
    // This message introduces an actor, and is repeated for one that we know, for example when its
    // process reconnects. It makes a step only if the actor is new or we have missed a change.
    if (event.type === '@xstate.actor') {
      const actor = this.getOrCreateActor(event.sessionId);
      actor.name = event.name ?? actor.name;
      if (event.definition !== undefined) {
        actor.definition = event.definition;
        this.definitions.set(actor.kind, event.definition);
      }
      const last = actor.steps.at(-1);
      const snapshot = event.snapshot ?? {};
      const hasChanged =
        last === undefined ||
        (event.snapshot !== undefined &&
          (formatStateValue(snapshot.value) !== last.toText ||
            (snapshot.status ?? last.status) !== last.status));
      if (hasChanged && !isReplayed) this.record(actor, at, undefined, undefined, snapshot);
      return;
    }
    if (isReplayed) return;
    // Each server reports a silent process under ids of its own, so after a change of server such
    // a report can arrive behind the steps that followed it.
    const newest = this.actors.get(event.sessionId)?.steps.at(-1);
    const isLate = this.replayedUpTo.size > 0 && at < (newest?.at ?? at);
    if (isLate && event.type === '@xstate.snapshot' && event.snapshot.status === 'stopped') return;
    const actor = this.getOrCreateActor(event.sessionId);
    const waiting = this.pending.get(event.sessionId);
    if (event.type === '@xstate.event') {
      if (waiting !== undefined) this.recordIgnored(actor, waiting);
      this.pending.set(event.sessionId, { event: event.event, sourceId: event.sourceId, at });
      return;
    }
    this.pending.delete(event.sessionId);
    const isSame = waiting !== undefined && waiting.event.type === event.event?.type;
    if (waiting !== undefined && !isSame && event.event !== undefined)
      this.recordIgnored(actor, waiting);
    const cause = event.event ?? waiting?.event;
    this.record(actor, at, cause, waiting?.sourceId, event.snapshot);
  }

  /**
   * Detects replayed events by sequence number, not by time, because each process has its own
   * clock.
   */
  private isReplayed({ process = '', id = '' }: InspectionEvent): boolean {
    const dash = id.lastIndexOf('-');
    // Run ids are unique only within a process.
    const run = `${process} ${id.slice(0, Math.max(0, dash))}`;
    const number = Number(id.slice(dash + 1));
    if (number > (this.receivedUpTo.get(run) ?? 0)) this.receivedUpTo.set(run, number);
    return id !== '' && number <= (this.replayedUpTo.get(run) ?? 0);
  }

  /** Records an event that was followed by no snapshot, and so changed nothing. */
  private recordIgnored(
    actor: Actor,
    { event, sourceId, at }: { event: EventObject; sourceId?: string; at: number },
  ): void {
    const last = actor.steps.at(-1);
    this.record(actor, at, event, sourceId, last?.snapshot ?? {});
  }

  /**
   * Appends a step. An actor's steps stay in arrival order, even if the clocks of its processes
   * disagree.
   */
  private record(
    actor: Actor,
    reportedAt: number,
    event: EventObject | undefined,
    sourceId: string | undefined,
    snapshot: InspectedSnapshot,
  ): void {
    const last = actor.steps.at(-1);
    const at = Math.max(reportedAt, last?.at ?? reportedAt);
    const value = snapshot.value ?? last?.to;
    const toText = formatStateValue(value);
    const status = snapshot.status ?? last?.status ?? 'active';
    const stayed = last !== undefined && last.toText === toText && last.status === status;
    const step: Step = {
      number: this.nextNumber++,
      at,
      actorId: actor.sessionId,
      event,
      sourceId,
      from: last?.to,
      fromText: last?.toText ?? '',
      to: value,
      toText,
      status,
      snapshot,
      since: stayed ? last.since : (snapshot.since ?? at),
    };
    actor.steps.push(step);
    insertInTime(this.steps, step);
  }

  private getOrCreateActor(sessionId: string): Actor {
    let actor = this.actors.get(sessionId);
    if (actor === undefined) {
      actor = {
        sessionId,
        ...splitId(sessionId),
        name: splitId(sessionId).id,
        arrival: this.nextArrival++,
        definition: undefined,
        steps: [],
      };
      this.actors.set(sessionId, actor);
    }
    return actor;
  }

  /**
   * Evicts the oldest tenth of the steps, so that eviction is rare. A live actor keeps its last
   * step, which holds its state; an ended actor is removed together with that step.
   */
  private evictOldest(): void {
    const dropped = this.steps.splice(0, Math.ceil(this.max / 10));
    const border = dropped.at(-1)!;
    for (const actorId of new Set(dropped.map((step) => step.actorId))) {
      const { steps } = this.actors.get(actorId)!;
      const count = countUntil(steps, border);
      if (count === steps.length && isEnded(steps.at(-1)!)) {
        this.actors.delete(actorId);
        this.pending.delete(actorId);
      } else steps.splice(0, Math.min(count, steps.length - 1));
    }
  }
}

export function splitId(sessionId: string): { kind: string; id: string } {
  const dot = sessionId.indexOf('.');
  return dot < 0
    ? { kind: '', id: sessionId }
    : { kind: sessionId.slice(0, dot), id: sessionId.slice(dot + 1) };
}

export const isEnded = (step: Step) => step.status !== 'active';

/**
 * True if the actor disappeared without reaching a final state: it was removed, or its process
 * stopped reporting.
 */
export const isGone = (step: Step) => step.status === 'stopped';

/** True if the actor's process has exited or is silent. `to` is then its last known state. */
export const isSilent = (step: Step): boolean => step.event?.type === 'mesozoo.process.silent';

/** Counts the steps up to a moment, by binary search. */
export function countUntil(steps: readonly Step[], moment: Moment): number {
  let low = 0;
  let high = steps.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (isAfter(steps[middle]!, moment)) high = middle;
    else low = middle + 1;
  }
  return low;
}

const isAfter = (step: Moment, moment: Moment) =>
  step.at > moment.at || (step.at === moment.at && step.number > moment.number);

/** Searches from the end, because the clocks of different hosts differ only slightly. */
function insertInTime(steps: Step[], step: Step): void {
  let index = steps.length;
  while (index > 0 && isAfter(steps[index - 1]!, step)) index -= 1;
  if (index === steps.length) steps.push(step);
  else steps.splice(index, 0, step);
}
