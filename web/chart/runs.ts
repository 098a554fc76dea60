/** Relates what a run of a workflow stores to the chart of its machine. */

import type { TransitionView } from '../../protocol/workflows/run-views.ts';
import { toStateValue } from '../../protocol/workflows/state-value.ts';
import { formatDelay } from '../model/machine-definition.ts';
import { getActivePaths } from '../model/state-value.ts';
import { buildGraph, type ChartGraph, type ChartTransition } from './graph.ts';
import { inferTransitions } from './infer-transitions.ts';
import { readMachine } from './machine-config.ts';

/** Returns undefined if the definition cannot be drawn. The chart's place on the page says why. */
export function readGraph(definition: string): ChartGraph | undefined {
  try {
    return buildGraph(readMachine(definition));
  } catch {
    return undefined;
  }
}

/** Returns the states and all that contain them. */
export function expandStates(states: readonly string[]): ReadonlySet<string> {
  return getActivePaths(toStateValue(states));
}

export interface OfferedEvent {
  readonly type: string;
  /** Each of its transitions has a guard, which only a worker can evaluate. */
  readonly isGuarded: boolean;
}

/** Lists the events that have a transition in these states, without the wildcards. */
export function listOfferedEvents(graph: ChartGraph, states: readonly string[]): OfferedEvent[] {
  const active = expandStates(states);
  const handlers = graph.transitions.filter(
    ({ source, eventType }) =>
      (source === '' || active.has(source)) && !/^$|^xstate\.|\*/.test(eventType),
  );
  const offered: OfferedEvent[] = [];
  for (const [type, all] of Map.groupBy(handlers, ({ eventType }) => eventType)) {
    // XState takes the handler of the innermost state. `EVENT: {}` there shields the outer ones.
    const shields = all.filter((one) => !hasEffect(one) && one.guard === undefined);
    const reachable = (state: string) =>
      all.filter(
        ({ source }) =>
          isWithin(state, source) &&
          !shields.some((one) => isWithin(state, one.source) && one.source.length > source.length),
      );
    const effective = states.flatMap(reachable).filter(hasEffect);
    if (effective.length > 0)
      offered.push({ type, isGuarded: effective.every(({ guard }) => guard !== undefined) });
  }
  return offered;
}

const hasEffect = ({ targets, actions }: ChartTransition) => targets.length + actions.length > 0;
const isWithin = (path: string, outer: string) =>
  outer === '' || path === outer || path.startsWith(`${outer}.`);

/** Returns the ids of the chart's transitions that a stored one has probably taken. */
export function inferTaken(
  graph: ChartGraph,
  before: TransitionView | undefined,
  taken: TransitionView | undefined,
): ReadonlySet<string> {
  const type = taken && !taken.isIgnored ? findEventType(graph, taken) : undefined;
  if (before === undefined || type === undefined) return new Set();
  const [from, to] = [toStateValue(before.states), toStateValue(taken!.states)];
  return new Set(inferTransitions(graph, { from, to, event: { type } }).map(({ id }) => id));
}

const POINT = /^(?:(.*) )?(invoke|after) (.+)$/;

/** XState's types of the events of steps and timers contain ids, which a run does not store. */
function findEventType(graph: ChartGraph, { kind, name }: TransitionView): string | undefined {
  const [, state = '', word, key] = POINT.exec(name ?? '') ?? [];
  if (kind === 'event' || word === undefined) return name;
  const start = word === 'after' ? `xstate.after.${key}` : `xstate.${kind}.actor.${key}`;
  return graph.transitions.find(
    ({ source, eventType }) => source === state && `${eventType}.`.startsWith(`${start}.`),
  )?.eventType;
}

/** Shortens the name of a step or timer: `charging invoke 0` is `charging`. */
export function formatPoint(name: string): string {
  const [, state, word, key] = POINT.exec(name) ?? [];
  if (key === undefined) return name;
  if (word === 'after') return `${state ?? ''} after ${formatDelay(key)}`.trimStart();
  if (state === undefined) return name;
  return key === '0' ? state : `${state} (${key})`;
}

export function formatTrigger({ kind, name = '' }: TransitionView): string {
  if (kind === 'event') return name;
  if (kind === 'timer') return formatPoint(name);
  if (kind === 'done' || kind === 'error') return `${kind}: ${formatPoint(name)}`;
  return kind;
}
