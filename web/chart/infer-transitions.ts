/**
 * Infers which transitions a step took. A snapshot gives only the event and the resulting state.
 */

import type { StateValue } from '../model/inspector-protocol.ts';
import { getActivePaths } from '../model/state-value.ts';
import type { ChartGraph, ChartTransition } from './graph.ts';

export interface StepTaken {
  readonly from: StateValue | undefined;
  readonly to: StateValue | undefined;
  readonly event: { readonly type: string } | undefined;
}

/** A longer chain of eventless transitions is assumed to be a loop. */
const eventlessMax = 8;

/**
 * Returns the event's transition, then the eventless ones that followed it. Returns none if nothing
 * matches, and the first match if several guards lead to the same state.
 */
export function inferTransitions(graph: ChartGraph, step: StepTaken): readonly ChartTransition[] {
  if (step.from === undefined || step.to === undefined) return [];
  const before = getActivePaths(step.from);
  const after = getActivePaths(step.to);
  const candidates = graph.transitions
    .filter(
      ({ source, eventType }) =>
        (source === '' || before.has(source)) &&
        (step.event === undefined ? eventType !== '' : matchesEvent(eventType, step.event.type)),
    )
    .sort((one, other) => depth(other.source) - depth(one.source));
  const moved = !sameSets(before, after);
  // Without this, eventless transitions that form cycles would take exponential time.
  const tried = new Set<ChartTransition>();
  for (const candidate of candidates) {
    if (step.event === undefined && candidate.targets.length === 0) continue;
    const rest = follow(graph, candidate, before, after, moved, 0, tried);
    if (rest !== undefined) return rest;
  }
  return [];
}

function follow(
  graph: ChartGraph,
  transition: ChartTransition,
  before: ReadonlySet<string>,
  after: ReadonlySet<string>,
  moved: boolean,
  count: number,
  tried: Set<ChartTransition>,
): readonly ChartTransition[] | undefined {
  const { targets } = transition;
  if (targets.length === 0) return moved ? undefined : [transition];
  // A history state is never active itself, but restores a state of its parent.
  const isReached = (target: string) =>
    after.has(
      graph.nodes.get(target)?.kind === 'history' ? target.replace(/\.[^.]*$/, '') : target,
    );
  const arrived = targets.every(isReached);
  // A transition to a state that was already active explains the step only if that state's
  // substates changed.
  const explains =
    !moved ||
    targets.some((target) => !before.has(target) || count > 0 || isLeafMove(target, before, after));
  if (arrived && explains) return [transition];
  if (count >= eventlessMax) return undefined;
  for (const next of graph.transitions) {
    if (next.eventType !== '' || !targets.some((target) => isWithin(target, next.source))) continue;
    if (tried.has(next)) continue;
    tried.add(next);
    const rest = follow(graph, next, before, after, moved, count + 1, tried);
    if (rest !== undefined) return [transition, ...rest];
  }
  return undefined;
}

/** True if the target stayed active while its active substates changed. */
function isLeafMove(
  target: string,
  before: ReadonlySet<string>,
  after: ReadonlySet<string>,
): boolean {
  const inside = (paths: ReadonlySet<string>) =>
    [...paths].filter((path) => path.startsWith(`${target}.`)).join();
  return inside(before) !== inside(after);
}

const matchesEvent = (pattern: string, type: string) =>
  pattern === type ||
  pattern === '*' ||
  (pattern.endsWith('.*') && type.startsWith(pattern.slice(0, -1)));

const isWithin = (path: string, ancestor: string) =>
  ancestor === '' || path === ancestor || path.startsWith(`${ancestor}.`);

const depth = (path: string) => (path === '' ? 0 : path.split('.').length);

function sameSets(one: ReadonlySet<string>, other: ReadonlySet<string>): boolean {
  return one.size === other.size && [...one].every((entry) => other.has(entry));
}
