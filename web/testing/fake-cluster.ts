/**
 * A fake cluster for the inspector: tests drive the real charts of `machines/`, and it emits their
 * inspection events.
 */
import {
  type AnyMachineSnapshot,
  type AnyStateMachine,
  type EventObject,
  initialTransition,
  transition,
} from 'xstate';
import { serializeDefinition } from '../../actors/shared/machine-definition.ts';
import { agentMachine } from '../../machines/agent/agent.ts';
import { attemptMachine } from '../../machines/agent/attempt.ts';
import { coordinatorMachine } from '../../machines/quorum/coordinator.ts';
import { frameworkMachine } from '../../machines/scheduling/framework.ts';
import { masterMachine } from '../../machines/scheduling/master.ts';
import { taskMachine } from '../../machines/scheduling/task.ts';
import { splitId } from '../model/history.ts';
import type { InspectedSnapshot, InspectionEvent, LiveItem } from '../model/inspector-protocol.ts';

const machines: Readonly<Record<string, AnyStateMachine>> = {
  coordinator: coordinatorMachine,
  master: masterMachine,
  agent: agentMachine,
  task: taskMachine,
  attempt: attemptMachine,
  framework: frameworkMachine,
};
const inputs: Readonly<Record<string, unknown>> = {
  task: { attempts: 3 },
  attempt: { attemptId: 'hello.1', graceMs: 5000 },
  framework: { failoverTimeoutMs: 60_000 },
};

export interface FakeEvent extends EventObject {
  readonly [field: string]: unknown;
}

interface FakeActor {
  readonly sessionId: string;
  readonly machine: AnyStateMachine;
  snapshot: AnyMachineSnapshot;
  since: number;
}

export class FakeCluster {
  readonly actors = new Map<string, FakeActor>();
  private readonly watched = new Set<string>();
  /** The results of `appear` by kind and events, because thousands of actors share a few. */
  private readonly snapshots = new Map<string, AnyMachineSnapshot>();
  private readonly emit: (items: readonly LiveItem[]) => void;
  private readonly now: () => number;
  private emitted = 0;

  constructor(emit: (items: readonly LiveItem[]) => void, now: () => number = Date.now) {
    this.emit = emit;
    this.now = now;
  }

  /** Starts an actor and sends it the given events. */
  start(sessionId: string, ...events: readonly (string | FakeEvent)[]): void {
    this.run(sessionId, this.getMachine(sessionId), ...events);
  }

  /** Adds an actor in the state after these events, without emitting them. */
  appear(sessionId: string, ...events: readonly string[]): void {
    const machine = this.getMachine(sessionId);
    const { kind } = splitId(sessionId);
    const key = [kind, ...events].join(' ');
    let snapshot = this.snapshots.get(key);
    if (snapshot === undefined) {
      snapshot = initialTransition(machine, inputs[kind])[0] as AnyMachineSnapshot;
      for (const type of events)
        snapshot = transition(machine, snapshot, { type })[0] as AnyMachineSnapshot;
      this.snapshots.set(key, snapshot);
    }
    const actor = { sessionId, machine, snapshot, since: this.now() };
    this.actors.set(sessionId, actor);
    this.emit([this.createActorEvent(actor)]);
  }

  /** Like `start`, with any machine. */
  run(
    sessionId: string,
    machine: AnyStateMachine,
    ...events: readonly (string | FakeEvent)[]
  ): void {
    const [snapshot] = initialTransition(machine, inputs[splitId(sessionId).kind]);
    const actor = { sessionId, machine, snapshot, since: this.now() };
    this.actors.set(sessionId, actor);
    this.emit([this.createActorEvent(actor)]);
    for (const event of events) this.send(sessionId, event);
  }

  /** Throws if the chart does not accept the event in its current state. */
  send(sessionId: string, eventOrType: string | FakeEvent, sourceId?: string): void {
    const actor = this.actors.get(sessionId)!;
    const event = typeof eventOrType === 'string' ? { type: eventOrType } : eventOrType;
    if (!actor.snapshot.can(event))
      throw new Error(
        `${sessionId} in ${JSON.stringify(actor.snapshot.value)} cannot ${event.type}`,
      );
    [actor.snapshot] = transition(actor.machine, actor.snapshot, event) as [AnyMachineSnapshot, []];
    const at = this.now();
    actor.since = at;
    this.emit([
      { at, event: { type: '@xstate.event', id: this.nextId(), sessionId, sourceId, event } },
      {
        at,
        event: {
          type: '@xstate.snapshot',
          id: this.nextId(),
          sessionId,
          event,
          snapshot: this.getSnapshot(actor),
        },
      },
    ]);
  }

  /** Sets the watched actors, which then emit full events, starting with their definition. */
  watch(sessionIds: readonly string[]): void {
    const added = sessionIds.filter((sessionId) => !this.watched.has(sessionId));
    this.watched.clear();
    for (const sessionId of sessionIds) this.watched.add(sessionId);
    const known = added.flatMap((sessionId) => this.actors.get(sessionId) ?? []);
    if (known.length > 0) this.emit(known.map((actor) => this.createActorEvent(actor)));
  }

  createActorEvent(actor: FakeActor): LiveItem {
    const event: InspectionEvent = {
      type: '@xstate.actor',
      id: this.nextId(),
      sessionId: actor.sessionId,
      name: actor.sessionId.slice(actor.sessionId.indexOf('.') + 1),
      definition: this.watched.has(actor.sessionId)
        ? serializeDefinition(actor.machine)
        : undefined,
      snapshot: this.getSnapshot(actor),
    };
    return { at: this.now(), event };
  }

  private getSnapshot({ sessionId, snapshot, since }: FakeActor): InspectedSnapshot {
    const { value, status, context, tags } = snapshot;
    return this.watched.has(sessionId)
      ? { value, status, context, tags: [...tags], since }
      : { value, status, since };
  }

  private nextId(): string {
    this.emitted += 1;
    return `fake-${this.emitted}`;
  }

  private getMachine(sessionId: string): AnyStateMachine {
    const machine = machines[splitId(sessionId).kind];
    if (machine === undefined) throw new Error(`no machine for ${sessionId}`);
    return machine;
  }
}
