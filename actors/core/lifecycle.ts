/**
 * Runs one statechart of `machines/` for its owner. The chart alone owns the state: the owner calls
 * `state()` or `matches()` and never keeps a copy.
 *
 * XState ignores an event that the current state does not handle, and hides an action's exception
 * from the caller of `send`. Here `send` throws in both cases, and the host stops the process with
 * an error that names chart, state and event.
 */
import {
  type Actor,
  type AnyMachineSnapshot,
  type AnyStateMachine,
  createActor,
  type EventFromLogic,
  type InputFrom,
  type Snapshot,
} from 'xstate';
import { statePath } from '#protocol/cluster/state-path.ts';
import { InvariantError } from '#protocol/core/errors.ts';
import type { Clock, Timer } from '../ports/actor.ts';
import {
  type Inspection,
  type InspectionRegistration,
  splitSessionId,
} from '../ports/inspection.ts';

export interface LifecycleOptions<Machine extends AnyStateMachine> {
  /** `<kind>.<id>`, for example `coordinator.1`. Appears in error messages and in the inspector. */
  readonly id: string;
  readonly clock: Clock;
  readonly inspection?: Inspection | undefined;
  readonly input?: InputFrom<Machine>;
  /** A snapshot (`machine.resolveState()`) to resume from. */
  readonly snapshot?: Snapshot<unknown>;
}

export class Lifecycle<Machine extends AnyStateMachine> {
  readonly id: string;
  private readonly actor: Actor<Machine>;
  private failure: unknown;

  /** Starts the chart. Its actions must already be provided (`machine.provide({...})`). */
  constructor(machine: Machine, options: LifecycleOptions<Machine>) {
    this.id = options.id;
    this.actor = createActor(machine, {
      id: options.id,
      clock: chartClock(options.clock),
      ...(options.input !== undefined && { input: options.input }),
      ...(options.snapshot !== undefined && { snapshot: options.snapshot }),
    } as never);
    // XState reports an action's exception only to this observer. `rethrow` passes it to our
    // caller.
    this.actor.subscribe({
      error: (error) => {
        this.failure = error;
      },
    });
    this.actor.start();
    this.rethrow('start');
    if (options.inspection !== undefined)
      this.registerWith(options.inspection, machine, options.clock);
  }

  /**
   * Throws InvariantError if the current state does not handle the event, or if an action throws.
   */
  send(event: EventFromLogic<Machine>): void {
    const before = this.snapshot();
    if (!before.can(event)) {
      throw new InvariantError(
        `${this.id}: event ${event.type} is not possible in state ${JSON.stringify(before.value)}`,
      );
    }
    this.dispatch(event);
  }

  /** Sends an event that may legitimately arrive too late. Returns whether the state handled it. */
  trySend(event: EventFromLogic<Machine>): boolean {
    // XState's `can` accepts root-level transitions even in a final state.
    if (this.isDone() || !this.snapshot().can(event)) return false;
    this.dispatch(event);
    return true;
  }

  snapshot(): AnyMachineSnapshot {
    return this.actor.getSnapshot() as AnyMachineSnapshot;
  }

  /** The innermost state as a path, for example `leading` or `member.following`. */
  state(): string {
    return statePath(this.snapshot().value);
  }

  matches(state: string): boolean {
    return this.snapshot().matches(state as never);
  }

  isDone(): boolean {
    return this.snapshot().status === 'done';
  }

  stop(): void {
    this.actor.stop();
  }

  private dispatch(event: EventFromLogic<Machine>): void {
    this.actor.send(event);
    this.rethrow(event.type);
  }

  /**
   * Registers the chart with the inspector. Costs one comparison per transition, to record when the
   * state was entered.
   */
  private registerWith(inspection: Inspection, machine: Machine, clock: Clock): void {
    const { actor } = this;
    let { value } = this.snapshot();
    let sinceMs = clock.wallMs();
    const recordEntryTime = (snapshot: AnyMachineSnapshot) => {
      if (sameState(snapshot.value, value)) return;
      value = snapshot.value;
      sinceMs = clock.wallMs();
    };
    const registration: InspectionRegistration = inspection.register({
      ...splitSessionId(this.id),
      machine,
      snapshot: () => this.snapshot(),
      sinceMs: () => sinceMs,
      watch(seen) {
        const watching = actor.system.inspect((inspected) => {
          if (inspected.type === '@xstate.snapshot')
            seen(inspected.event, inspected.snapshot as AnyMachineSnapshot);
        });
        return () => watching.unsubscribe();
      },
    });
    if (this.isDone()) registration.unregister();
    else
      actor.subscribe({
        next: (snapshot) => recordEntryTime(snapshot as AnyMachineSnapshot),
        complete: () => registration.unregister(),
      });
  }

  private rethrow(event: string): void {
    if (this.failure === undefined) return;
    throw new InvariantError(`${this.id}: ${event} failed: ${(this.failure as Error).message}`, {
      cause: this.failure,
    });
  }
}

function sameState(one: unknown, other: unknown): boolean {
  if (one === other) return true;
  return (
    typeof one === 'object' && typeof other === 'object' && statePath(one) === statePath(other)
  );
}

/** Adapts the Clock port to XState's clock interface. */
function chartClock(clock: Clock): {
  setTimeout(handler: () => void, ms: number): unknown;
  clearTimeout(id: unknown): void;
} {
  return {
    setTimeout: (handler, ms) => clock.after(ms, handler),
    clearTimeout: (id) => (id as Timer | undefined)?.cancel(),
  };
}
