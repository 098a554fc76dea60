/**
 * The normalized definition of a state machine: its states and transitions, with all targets
 * resolved.
 */

export type StateType = 'atomic' | 'compound' | 'parallel' | 'final' | 'history';

export interface StateDefinition {
  readonly key: string;
  /** The state keys below the root, joined with dots. Empty for the root. */
  readonly path: string;
  readonly type: StateType;
  /** The path of a compound state's initial state. */
  readonly initial: string | undefined;
  readonly isDeepHistory: boolean;
  readonly states: readonly StateDefinition[];
  readonly transitions: readonly TransitionDefinition[];
  readonly entry: readonly string[];
  readonly exit: readonly string[];
  /** Actors that run while the state is active. */
  readonly invokes: readonly string[];
  readonly tags: readonly string[];
}

export interface TransitionDefinition {
  /** XState's event type: empty for an eventless transition, `xstate.after.…` for a delayed one. */
  readonly eventType: string;
  /** The display label, such as `after 500 ms`, `always` or `done`. */
  readonly event: string;
  readonly guard: string | undefined;
  readonly actions: readonly string[];
  /** Target paths; empty for a targetless transition. */
  readonly targets: readonly string[];
}

/** `after 500 ms`, `after killGrace`, `always`, `done`. */
export function formatEventType(eventType: string): string {
  if (eventType === '') return 'always';
  if (eventType === '*') return 'any event';
  const delay = /^xstate\.after\.([^.]+)\./.exec(eventType)?.[1];
  if (delay !== undefined) return `after ${formatDelay(delay)}`;
  const end = /^xstate\.(done|error|snapshot)\.(state|actor)\.(.+)$/.exec(eventType);
  if (end !== null) return end[2] === 'state' ? end[1]! : `${end[1]}: ${end[3]}`;
  return eventType;
}

const delayUnits = { d: 86_400_000, h: 3_600_000, min: 60_000 };

/** Formats the key of an `after` exactly: a name, or milliseconds in the largest unit that divides them. */
export function formatDelay(delay: string): string {
  if (!/^\d+$/.test(delay)) return delay;
  const ms = Number(delay);
  const [unit, size] = Object.entries(delayUnits).find(([, size]) => ms > 0 && ms % size === 0) ?? [
    'ms',
    1,
  ];
  return `${ms / size} ${unit}`;
}
