/**
 * Runs one statechart for a large number of lifecycles, with memoized transitions.
 *
 * A snapshot is immutable, and a transition is a pure function of snapshot and event. If the
 * context holds only what the guards read, there are few distinct snapshots. Each is created once
 * and shared, and XState computes each transition once (about 35 µs). A lifecycle costs only a
 * reference to its snapshot.
 *
 * A snapshot names its position at three levels. For a task in `active.staging`:
 * - `value`, of type `Phase`, is the innermost XState state: `staging`.
 * - `outerState` is the top-level XState state: `active`.
 * - `state` is the state that the API reports, which several phases may share: `TASK_STAGING`.
 */
import { type AnyMachineSnapshot, type AnyStateMachine, transition } from 'xstate';
import { assert, InvariantError } from '#protocol/core/errors.ts';

/** The innermost state and the context, as stored in a znode. */
export interface PersistedChart<Phase extends string, Context> {
  readonly value: Phase;
  readonly context: Context;
}

export interface ChartSnapshot<Phase extends string, Context, State>
  extends PersistedChart<Phase, Context> {
  /** The state that the API reports, derived by `getState`. */
  readonly state: State;
  /** The top-level state that contains `value`, or `value` itself if it has no parent. */
  readonly outerState: string;
  /** Whether `outerState` is `active`. */
  readonly isActive: boolean;
  readonly isFinal: boolean;
  /** XState's own snapshot, for transitions and the inspector. */
  readonly snapshot: AnyMachineSnapshot;
}

interface Transition<Snapshot, Action> {
  /** Undefined if the state does not handle the event. */
  readonly next: Snapshot | undefined;
  readonly actions: readonly Action[];
}

interface CachedState<Snapshot, Action> {
  readonly chart: Snapshot;
  readonly transitions: Map<string, Transition<Snapshot, Action>>;
}

export class SharedChart<
  Phase extends string,
  Context extends object,
  State,
  Event extends string,
  Action extends string,
> {
  private readonly machine: AnyStateMachine;
  private readonly getState: (snapshot: AnyMachineSnapshot) => State;
  private readonly actions: ReadonlySet<string>;
  /** Maps an innermost state to the full XState value. */
  private readonly stateValues = new Map<string, unknown>();
  private readonly cached = new Map<
    string,
    CachedState<ChartSnapshot<Phase, Context, State>, Action>
  >();
  private readonly bySnapshot = new Map<
    ChartSnapshot<Phase, Context, State>,
    CachedState<ChartSnapshot<Phase, Context, State>, Action>
  >();

  /**
   * `actions` lists the actions that have an effect outside the chart. Innermost states must have
   * unique names.
   */
  constructor(
    machine: AnyStateMachine,
    actions: readonly Action[],
    getState: (snapshot: AnyMachineSnapshot) => State,
  ) {
    this.machine = machine;
    this.getState = getState;
    this.actions = new Set(actions);
    for (const outer of Object.values(machine.root.states)) {
      const inner = Object.keys(outer.states);
      if (inner.length === 0) this.stateValues.set(outer.key, outer.key);
      for (const key of inner) this.stateValues.set(key, { [outer.key]: key });
    }
  }

  get phases(): readonly Phase[] {
    return [...this.stateValues.keys()] as Phase[];
  }

  /** Throws InvariantError for a state that the chart does not have. */
  restore({
    value,
    context,
  }: PersistedChart<Phase, Context>): ChartSnapshot<Phase, Context, State> {
    const found = this.cached.get(toKey(value, context));
    if (found !== undefined) return found.chart;
    const stateValue = this.stateValues.get(value);
    assert(stateValue !== undefined, `the chart ${this.machine.id} has no state ${value}`);
    return this.intern(this.machine.resolveState({ value: stateValue as never, context })).chart;
  }

  /** Throws InvariantError if the current state does not handle the event. */
  advance(
    chart: ChartSnapshot<Phase, Context, State>,
    event: Event,
  ): { readonly next: ChartSnapshot<Phase, Context, State>; readonly actions: readonly Action[] } {
    const { next, actions } = this.getTransition(chart, event);
    if (next === undefined)
      throw new InvariantError(
        `${this.machine.id}: event ${event} is not possible in state ${chart.value}`,
      );
    return { next, actions };
  }

  canHandle(chart: ChartSnapshot<Phase, Context, State>, event: Event): boolean {
    return this.getTransition(chart, event).next !== undefined;
  }

  private getTransition(
    chart: ChartSnapshot<Phase, Context, State>,
    event: Event,
  ): Transition<ChartSnapshot<Phase, Context, State>, Action> {
    const cached = this.bySnapshot.get(chart);
    assert(
      cached !== undefined,
      `the snapshot was not created by this SharedChart (${this.machine.id})`,
    );
    let found = cached.transitions.get(event);
    if (found === undefined) {
      found = this.compute(chart, event);
      cached.transitions.set(event, found);
    }
    return found;
  }

  private compute(
    { snapshot }: ChartSnapshot<Phase, Context, State>,
    event: Event,
  ): Transition<ChartSnapshot<Phase, Context, State>, Action> {
    if (!snapshot.can({ type: event })) return { next: undefined, actions: [] };
    const [after, executable] = transition(this.machine, snapshot, { type: event });
    const actions = executable.map(({ type }) => type);
    for (const action of actions) assert(this.actions.has(action), `unknown action ${action}`);
    return { next: this.intern(after).chart, actions: actions as Action[] };
  }

  private intern(
    snapshot: AnyMachineSnapshot,
  ): CachedState<ChartSnapshot<Phase, Context, State>, Action> {
    const value = innermost(snapshot.value) as Phase;
    const context = snapshot.context as Context;
    const key = toKey(value, context);
    const found = this.cached.get(key);
    if (found !== undefined) return found;
    const outerState =
      typeof snapshot.value === 'string' ? snapshot.value : Object.keys(snapshot.value)[0]!;
    const cached = {
      chart: {
        value,
        context,
        state: this.getState(snapshot),
        outerState,
        isActive: outerState === 'active',
        isFinal: snapshot.status === 'done',
        snapshot,
      },
      transitions: new Map(),
    };
    this.cached.set(key, cached);
    this.bySnapshot.set(cached.chart, cached);
    return cached;
  }
}

function toKey(value: string, context: object): string {
  return `${value} ${Object.values(context).join(' ')}`;
}

function innermost(value: unknown): string {
  return typeof value === 'string' ? value : (Object.values(value as object)[0] as string);
}
