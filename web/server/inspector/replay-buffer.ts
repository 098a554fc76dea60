/**
 * The bounded replay buffer for new clients: the most recent events, and the last snapshot of each
 * actor. Events are stored serialized.
 */
import type { InspectionEvent } from '../../../protocol/cluster/inspection-api.ts';

export interface ReplayLimits {
  readonly events: number;
  /** The total length of events and snapshots in characters, which are nearly all one byte. */
  readonly bytes: number;
  /** Actors whose last snapshot is kept. Ended actors are evicted first. */
  readonly actors: number;
}
export const replayLimits: ReplayLimits = {
  events: 50_000,
  bytes: 64 * 1024 * 1024,
  actors: 100_000,
};

/** The charts of the servers have a buffer of their own, so that tasks do not evict a failover. */
export const serverKinds = ['coordinator', 'master', 'child'] as const;
export const serverReplayLimits: ReplayLimits = {
  events: 10_000,
  bytes: 16 * 1024 * 1024,
  actors: replayLimits.actors,
};

interface Entry {
  readonly number: number;
  readonly text: string;
  /**
   * An entry may be an event, a last snapshot and a definition at once; its size is counted only
   * once.
   */
  references: number;
}
interface Actor {
  /** The last entry that carried a machine definition, or else the first with the actor's name. */
  readonly definition?: Entry;
  readonly last: Entry;
}

export class ReplayBuffer {
  private readonly limits: ReplayLimits;
  private events: Entry[] = [];
  /** Events before this index have been evicted. */
  private first = 0;
  private bytes = 0;
  private count = 0;
  private readonly actors = new Map<string, Actor>();
  /** Ids of the ended actors, in the order in which they ended. */
  private readonly endedActors = new Set<string>();

  constructor(limits: ReplayLimits = replayLimits) {
    this.limits = limits;
  }

  add(event: InspectionEvent, text: string): void {
    this.count += 1;
    const entry: Entry = { number: this.count, text, references: 0 };
    this.events.push(this.retain(entry));
    this.updateActor(event, entry);
    const { events, bytes, actors } = this.limits;
    while (this.events.length - this.first > events) this.evictEvent();
    while (this.actors.size > actors) this.evictActor();
    while (this.bytes > bytes && this.first < this.events.length) this.evictEvent();
    while (this.bytes > bytes && this.actors.size > 0) this.evictActor();
    if (this.first > this.events.length / 2) {
      this.events = this.events.slice(this.first);
      this.first = 0;
    }
  }

  /** Yields the snapshots of actors whose events were evicted, then the events, oldest first. */
  *texts(): Iterable<string> {
    const oldest = this.events[this.first]?.number ?? Number.POSITIVE_INFINITY;
    for (const { definition, last } of this.actors.values()) {
      if (definition !== undefined && definition.number < oldest) yield definition.text;
      if (last !== definition && last.number < oldest) yield last.text;
    }
    for (let each = this.first; each < this.events.length; each += 1) yield this.events[each]!.text;
  }

  private updateActor(event: InspectionEvent, entry: Entry): void {
    if (event.type === '@xstate.event') return;
    const { sessionId, snapshot } = event;
    // The actor was removed, or its process has stopped reporting. Unlike an actor in a final
    // state, it keeps no snapshot for new clients.
    if (snapshot.status === 'stopped') {
      this.removeActor(sessionId);
      return;
    }
    const actor = this.actors.get(sessionId);
    const isDefining =
      event.type === '@xstate.actor' &&
      (event.definition !== undefined || actor?.definition === undefined);
    const definition = isDefining ? entry : actor?.definition;
    // Retain before releasing, since the entry may be the same.
    const next: Actor = {
      last: this.retain(entry),
      ...(definition && { definition: this.retain(definition) }),
    };
    if (actor !== undefined) this.releaseActor(actor);
    this.actors.set(sessionId, next);
    if (snapshot.status === 'active') this.endedActors.delete(sessionId);
    else this.endedActors.add(sessionId);
  }

  private evictEvent(): void {
    this.release(this.events[this.first]!);
    this.first += 1;
  }

  /** Evicts an ended actor if there is one, otherwise the oldest. */
  private evictActor(): void {
    this.removeActor((this.endedActors.values().next().value ?? this.actors.keys().next().value)!);
  }

  private removeActor(sessionId: string): void {
    const actor = this.actors.get(sessionId);
    if (actor === undefined) return;
    this.releaseActor(actor);
    this.actors.delete(sessionId);
    this.endedActors.delete(sessionId);
  }

  private releaseActor({ last, definition }: Actor): void {
    this.release(last);
    if (definition !== undefined) this.release(definition);
  }

  private retain(entry: Entry): Entry {
    if (entry.references === 0) this.bytes += entry.text.length;
    entry.references += 1;
    return entry;
  }

  private release(entry: Entry): void {
    entry.references -= 1;
    if (entry.references === 0) this.bytes -= entry.text.length;
  }
}
