/** Test fixture: random machines with everything that a workflow may use. */

import {
  type AnyActorLogic,
  type AnyStateMachine,
  assign,
  cancel,
  createMachine,
  raise,
} from 'xstate';

export const EVENT_TYPES = ['A', 'B', 'C'] as const;
const HOUR_MS = 3_600_000;
const DEPTH_MAX = 3;

/** Returns a whole number below its argument. */
export type Pick = (bound: number) => number;

interface Context {
  /** Counts the transitions. Guards on it end every chain of automatic ones. */
  readonly count: number;
  /** A digest of all actions, in their order. */
  readonly trace: number;
}
type Arguments = { readonly context: Context; readonly event: { readonly output?: unknown } };

interface StateConfig {
  readonly id: string;
  readonly states?: Record<string, StateConfig>;
  readonly type?: string;
  [field: string]: unknown;
}

/** `step` is the actor of every `invoke`, and gets an input that names its state and its moment. */
export function createRandomMachine(pick: Pick, step: AnyActorLogic): AnyStateMachine {
  const root = createTree(pick, 'm', 0);
  const all = listStates(root);
  const behaviour = new Behaviour(pick, all.slice(1));
  for (const state of all) if (state.type !== 'history') behaviour.addTo(state);
  const context = { count: 0, trace: 0 };
  return createMachine({ ...root, context } as never, { actors: { step } } as never);
}

function createTree(pick: Pick, id: string, depth: number): StateConfig {
  if (depth === DEPTH_MAX || (depth > 0 && pick(3) > 0)) return { id };
  const keys = Array.from({ length: 2 + pick(2) }, (_, index) => `s${index}`);
  const states = Object.fromEntries(
    keys.map((key) => [key, createTree(pick, id + key, depth + 1)]),
  );
  if (pick(3) === 0) return { id, type: 'parallel', states };
  if (pick(depth === 0 ? 6 : 2) === 0) states.end = { id: `${id}end`, type: 'final' };
  if (depth > 0 && pick(2) === 0)
    states.last = { id: `${id}last`, type: 'history', history: pick(2) ? 'deep' : 'shallow' };
  return { id, initial: keys[0], states };
}

function listStates(state: StateConfig): StateConfig[] {
  return [state, ...Object.values(state.states ?? {}).flatMap(listStates)];
}

class Behaviour {
  private readonly pick: Pick;
  private readonly all: readonly StateConfig[];
  /** Those of the state that is being filled. */
  private targets: readonly StateConfig[] = [];
  private serial = 0;

  constructor(pick: Pick, all: readonly StateConfig[]) {
    this.pick = pick;
    this.all = all;
  }

  addTo(state: StateConfig): void {
    const { pick } = this;
    // From inside a state to its own history, XState enters states that it has not left, and loses
    // track of their actors and timers. A run replaces them instead.
    this.targets = this.all.filter(
      ({ id, type }) => type !== 'history' || !state.id.startsWith(id.slice(0, -'last'.length)),
    );
    Object.assign(state, { entry: this.createTrace(), exit: this.createTrace() });
    if (state.type === 'final') return;
    const on: [string, object[]][] = EVENT_TYPES.filter(() => pick(2) === 0).map((type) => [
      type,
      this.createHandlers(),
    ]);
    if (pick(3) === 0) on.push(['RAISED', [this.createTransition()]]);
    state.on = Object.fromEntries(on);
    if (pick(3) === 0) state.after = { [this.pickDelayMs()]: this.createTransition() };
    if (pick(8) === 0)
      state.always = this.createTransition(({ context }) => context.count % 7 === 3);
    if (state.states && state.id !== 'm' && pick(2) === 0)
      state.onDone = this.createTransition(({ context }) => context.count % 4 !== 0);
    state.invoke = Array.from({ length: Math.max(0, pick(5) - 2) }, (_, index) => ({
      src: 'step',
      input: ({ context }: Arguments) => `${state.id} ${index} ${context.trace}`,
      onDone: this.createTransition(),
      onError: this.createTransition(),
    }));
  }

  private createHandlers(): object[] {
    const { pick } = this;
    const effects = [
      raise({ type: 'RAISED' }),
      raise({ type: 'RAISED' }, { delay: this.pickDelayMs() }),
      raise({ type: 'RAISED' }, { delay: this.pickDelayMs(), id: 'reminder' }),
      cancel('reminder'),
    ];
    // XState can cancel only the last of two timers with one id.
    const effect = effects[pick(2 * effects.length)];
    const actions = effect === effects[2] ? [cancel('reminder'), effect] : effect ? [effect] : [];
    const guarded = this.createTransition(({ context }) => context.count % 2 === 0);
    return [...(pick(3) === 0 ? [guarded] : []), this.createTransition(undefined, actions)];
  }

  private createTransition(guard?: (from: Arguments) => boolean, actions: unknown[] = []): object {
    const { pick, targets } = this;
    const count = assign({ count: ({ context }) => context.count + 1 });
    return {
      guard,
      target: pick(5) === 0 ? undefined : `#${targets[pick(targets.length)]!.id}`,
      reenter: pick(3) === 0,
      actions: [count, this.createTrace(), ...actions],
    };
  }

  private createTrace(): unknown {
    const serial = ++this.serial;
    return assign({
      trace: ({ context, event: { output } }) =>
        (context.trace * 31 + serial + (typeof output === 'number' ? output : 0)) % 1_000_000_007,
    });
  }

  private pickDelayMs(): number {
    return (1 + this.pick(4)) * HOUR_MS;
  }
}
