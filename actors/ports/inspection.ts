/**
 * The port through which statecharts are inspected (`mz.inspect.…`). It is read-only: nothing flows
 * back to an actor. runtime/inspection/ decides what is published, and when.
 */
import type { AnyMachineSnapshot, AnyStateMachine, EventObject } from 'xstate';

export interface Inspection {
  /**
   * Whether any inspector is connected. While it is false, callers can skip their notifications.
   */
  readonly active: boolean;
  /**
   * Registers a statechart until `unregister`. Its `watch` is active while it is being inspected.
   */
  register(actor: WatchableActor): InspectionRegistration;
  /**
   * Registers a large collection of one kind. Nothing is stored per item; items are listed on
   * demand.
   */
  registerGroup(group: InspectedGroup): GroupRegistration;
}

export interface InspectedActor {
  readonly kind: string;
  readonly id: string;
  /** The name that the inspector shows. Defaults to the id. */
  readonly label?: string | undefined;
  /** Only a lease on this very actor covers it, because there may be millions like it. */
  readonly isUnlisted?: boolean | undefined;
  /** The inspector draws this machine's definition. */
  readonly machine: AnyStateMachine;
  snapshot(): AnyMachineSnapshot;
  /** The wall time at which the current state was entered. */
  sinceMs(): number;
}

export interface WatchableActor extends InspectedActor {
  /** Calls `seen` after every transition, delayed ones included, until the returned function is called. */
  watch(seen: (event: EventObject, after: AnyMachineSnapshot) => void): () => void;
}

export interface InspectedGroup {
  readonly kind: string;
  readonly size: number;
  all(): Iterable<InspectedActor>;
  find(id: string): InspectedActor | undefined;
}

export interface InspectionRegistration {
  unregister(): void;
}

export interface GroupRegistration extends InspectionRegistration {
  /** Reports a new item. Optional while the port is not active. */
  added(actor: InspectedActor): void;
  /** Reports that an item has processed an event. Optional while the port is not active. */
  changed(actor: InspectedActor, event: EventObject): void;
  /** Reports a removed item. Optional while the port is not active. */
  removed(actor: InspectedActor): void;
}

/** `attempt.hello-1.1` is the attempt `hello-1.1`. */
export function splitSessionId(sessionId: string): { readonly kind: string; readonly id: string } {
  const dot = sessionId.indexOf('.');
  return { kind: sessionId.slice(0, dot), id: sessionId.slice(dot + 1) };
}
