/** Tracks recently taken transitions, so that each is animated along its edge once. */
import { useRef } from 'preact/hooks';
import type { ChartGraph } from '../../chart/graph.ts';
import { inferTransitions } from '../../chart/infer-transitions.ts';
import * as store from '../../live/store.ts';
import { countUntil, type Step } from '../../model/history.ts';

export interface TransitionAnimation {
  readonly key: number;
  readonly delayMs: number;
  readonly transitions: ReadonlySet<string>;
  readonly createdAt: number;
}

/** Matches the animation in statechart.css, including its delays. */
const lifetimeMs = 2600;
/** Steps of one frame are staggered, so that the eye can follow them. */
const staggerMs = 160;
const runsMax = 6;

/**
 * Returns the animations of recent steps. Steps from before the chart was opened are not animated.
 */
export function useTrail(
  graph: ChartGraph,
  step: Step | undefined,
): readonly TransitionAnimation[] {
  const seen = useRef(step);
  const trail = useRef<readonly TransitionAnimation[]>([]);
  const now = performance.now();
  const fresh = getNewSteps(seen.current, step);
  seen.current = step;
  trail.current = [
    ...trail.current.filter(({ createdAt }) => now - createdAt < lifetimeMs),
    ...fresh.flatMap((each, index) => {
      const transitions = inferTransitions(graph, each);
      return transitions.length === 0
        ? []
        : [
            {
              key: each.number,
              delayMs: index * staggerMs,
              transitions: new Set(transitions.map(({ id }) => id)),
              createdAt: now,
            },
          ];
    }),
  ].slice(-runsMax);
  return trail.current;
}

/** Returns the steps passed when moving forward in time, and none when moving back. */
function getNewSteps(before: Step | undefined, step: Step | undefined): readonly Step[] {
  if (before === undefined || step === undefined || before === step) return [];
  const steps = store.history.actors.get(step.actorId)?.steps ?? [];
  return steps.slice(countUntil(steps, before), countUntil(steps, step)).slice(-runsMax);
}
