/**
 * Runs one instance of a memoized statechart (shared-chart.ts), and shows it in the inspector.
 *
 * The client's charts call application code from their actions, and that code calls back into the client. An XState
 * actor would queue such a nested event and report a stale state until the outer transition has finished. Here the new
 * state is stored before any action runs, and a nested event is processed immediately. Reading the state is a field
 * access, so it is cheap enough to do for every request.
 */
import type { AnyMachineSnapshot, AnyStateMachine, EventObject } from 'xstate';
import { assert } from '#protocol/core/errors.ts';
import type { Clock } from '../ports/actor.ts';
import type { Inspection, InspectionRegistration } from '../ports/inspection.ts';
import type { ChartSnapshot, PersistedChart, SharedChart } from './shared-chart.ts';

export interface ChartRunnerDeps<Effect> {
  readonly clock: Clock;
  /** The chart is shown in the inspector if both `inspection` and `inspectionId` are set. */
  readonly inspection: Inspection | undefined;
  readonly inspectionId: string | undefined;
  readonly runEffect: (effect: Effect) => void;
}

export class ChartRunner<
  State extends string,
  Context extends object,
  Event extends string,
  Effect extends string,
> {
  private readonly chart: SharedChart<State, Context, undefined, Event, Effect>;
  private readonly deps: ChartRunnerDeps<Effect>;
  private readonly registration: InspectionRegistration | undefined;
  private current: ChartSnapshot<State, Context, undefined>;
  private sinceMs: number;
  private observer: ((event: EventObject, after: AnyMachineSnapshot) => void) | undefined;

  /** Does not run the entry actions of the initial state: the owner does, once it has stored the runner. */
  constructor(
    chart: SharedChart<State, Context, undefined, Event, Effect>,
    initial: PersistedChart<State, Context>,
    deps: ChartRunnerDeps<Effect>,
  ) {
    this.chart = chart;
    this.deps = deps;
    this.current = chart.restore(initial);
    this.sinceMs = deps.clock.wallMs();
    this.registration = this.register(this.current.snapshot.machine as AnyStateMachine);
  }

  get state(): State {
    return this.current.value;
  }

  get context(): Context {
    return this.current.context;
  }

  get isDone(): boolean {
    return this.current.isFinal;
  }

  can(event: Event): boolean {
    return !this.isDone && this.chart.canHandle(this.current, event);
  }

  /** Throws InvariantError if the current state does not accept the event. */
  send(event: Event): void {
    assert(!this.isDone, `event ${event} was sent in the final state ${this.state}`);
    const { next, actions } = this.chart.advance(this.current, event);
    if (next.value !== this.state) this.sinceMs = this.deps.clock.wallMs();
    this.current = next;
    this.observer?.({ type: event }, next.snapshot);
    if (next.isFinal) this.registration?.unregister();
    for (const effect of actions) this.deps.runEffect(effect);
  }

  private register(machine: AnyStateMachine): InspectionRegistration | undefined {
    const { inspection, inspectionId } = this.deps;
    if (inspectionId === undefined) return undefined;
    return inspection?.register({
      kind: machine.id,
      id: inspectionId,
      machine,
      snapshot: () => this.current.snapshot,
      sinceMs: () => this.sinceMs,
      watch: (observer) => {
        this.observer = observer;
        return () => {
          this.observer = undefined;
        };
      },
    });
  }
}
