/**
 * Explores a statechart exhaustively: from every reachable snapshot (state and context), it applies
 * every event with every sample payload, and every active delay.
 */
import {
  type AnyMachineSnapshot,
  type AnyStateMachine,
  type AnyStateNode,
  type AnyTransitionDefinition,
  type EventObject,
  initialTransition,
  transition,
} from 'xstate';
import type { Chart } from './catalogue.ts';

/** The effect of one event or elapsed delay on one snapshot. */
export interface Step {
  /** Path of the source leaf state, such as `active.running`. */
  readonly from: string;
  /** Name of the event, or `after <delay>`. */
  readonly event: string;
  /**
   * The target leaf state, or two states if the first is transient. Otherwise `stays` (actions
   * only), `refused` (no transition) or `ignored` (an empty transition). For the last two, `send`
   * throws and `trySend` does nothing (actors/core/lifecycle.ts).
   */
  readonly to: string;
  /** The transition re-enters its source state. */
  readonly again: boolean;
  /** The guard that selected the transition, if any. */
  readonly guard: string | undefined;
  /** Action names in execution order: exit, transition, entry. */
  readonly actions: readonly string[];
}

export interface Walk {
  readonly steps: readonly Step[];
  /** The reachable leaf states. */
  readonly reached: ReadonlySet<string>;
  readonly snapshots: readonly AnyMachineSnapshot[];
}

const SNAPSHOTS_MAX = 10_000;

export function walk(chart: Chart): Walk {
  const { machine } = chart;
  const snapshots = chart.inputs.map((input) => initialTransition(machine, input as never)[0]);
  const seen = new Set(snapshots.map(toSnapshotKey));
  const reached = new Set<string>();
  const steps: Step[] = [];
  // The loop also visits the snapshots that it appends.
  for (const snapshot of snapshots) {
    reached.add(getLeafPath(snapshot));
    if (snapshot.status !== 'active') continue;
    for (const event of listEvents(chart, snapshot)) {
      const { step, next } = applyEvent(machine, snapshot, event);
      steps.push(step);
      const key = toSnapshotKey(next);
      if (seen.has(key)) continue;
      seen.add(key);
      if (seen.size > SNAPSHOTS_MAX)
        throw new Error(
          `${chart.name} has too many reachable snapshots; its context may be unbounded`,
        );
      snapshots.push(next);
    }
  }
  return { steps, reached, snapshots };
}

function toSnapshotKey(snapshot: AnyMachineSnapshot): string {
  return JSON.stringify([snapshot.value, snapshot.context]);
}

function listEvents(chart: Chart, snapshot: AnyMachineSnapshot): EventObject[] {
  const plain = Object.keys(chart.events).flatMap((type) =>
    (chart.samples?.[type] ?? [{}]).map((payload) => ({ type, ...payload })),
  );
  const delayed = getActiveNodes(snapshot)
    .flatMap((node) => node.after)
    .map(({ eventType }) => ({ type: eventType }));
  return [...plain, ...delayed];
}

function applyEvent(
  machine: AnyStateMachine,
  snapshot: AnyMachineSnapshot,
  event: EventObject,
): { step: Step; next: AnyMachineSnapshot } {
  const [taken] = machine.getTransitionData(snapshot, event) ?? [];
  const [next, done] = transition(machine, snapshot, event);
  const step = {
    from: getLeafPath(snapshot),
    event: getEventName(event.type),
    to: describeTarget(taken, next),
    again: taken?.reenter === true && getLeafPath(next) === getLeafPath(snapshot),
    guard: getGuardName(taken?.guard),
    actions:
      taken === undefined
        ? []
        : orderActions(
            done.map(({ type }) => type).filter(isNamed),
            taken.actions.map(getActionName).filter(isNamed),
            countExitActions(snapshot, next, taken),
          ),
  };
  return { step, next };
}

function describeTarget(
  taken: AnyTransitionDefinition | undefined,
  next: AnyMachineSnapshot,
): string {
  if (taken === undefined) return 'refused';
  if (taken.target === undefined) return taken.actions.length > 0 ? 'stays' : 'ignored';
  const [target] = taken.target as readonly AnyStateNode[];
  const leaf = getInitialLeaf(target!).path.join('.');
  return leaf === getLeafPath(next) ? leaf : `${leaf} → ${getLeafPath(next)}`;
}

export function getInitialLeaf(node: AnyStateNode): AnyStateNode {
  if (Object.keys(node.states).length === 0) return node;
  return getInitialLeaf((node.initial.target as readonly AnyStateNode[])[0]!);
}

/**
 * XState does not report `assign` actions as executed, so they are inserted after the exit actions,
 * where they ran.
 */
function orderActions(
  done: readonly string[],
  ofTransition: readonly string[],
  exits: number,
): string[] {
  const rest = done.slice(exits);
  const custom = ofTransition.filter((name) => rest.includes(name)).length;
  return [...done.slice(0, exits), ...ofTransition, ...rest.slice(custom)];
}

function countExitActions(
  before: AnyMachineSnapshot,
  after: AnyMachineSnapshot,
  taken: AnyTransitionDefinition,
): number {
  const stay = new Set(getActiveNodes(after));
  const again = new Set(taken.reenter ? taken.target : []);
  return getActiveNodes(before)
    .filter((node) => !stay.has(node) || again.has(node))
    .flatMap((node) => node.exit.map(getActionName))
    .filter(isNamed).length;
}

/**
 * Shortens XState's delay events: `xstate.after.killGrace.attempt.killing` becomes `after
 * killGrace`.
 */
export function getEventName(type: string): string {
  const delay = /^xstate\.after\.([^.]+)\./.exec(type);
  return delay === null ? type : `after ${delay[1]}`;
}

export function getGuardName(guard: unknown): string | undefined {
  if (guard === undefined) return undefined;
  if (typeof guard === 'string') return guard;
  return (guard as { readonly type?: string }).type ?? 'a guard without a name';
}

export function getActionName(action: unknown): string {
  if (typeof action === 'string') return action;
  return (action as { readonly type?: string }).type ?? 'an action without a name';
}

/** False for the internal actions with which XState implements delays. */
export function isNamed(name: string): boolean {
  return !name.startsWith('xstate.');
}

// `_nodes` is how XState itself finds the active states of a snapshot.
function getActiveNodes(snapshot: AnyMachineSnapshot): readonly AnyStateNode[] {
  return snapshot._nodes;
}

/** The path of the active leaf state. There is only one, because no chart has parallel states. */
export function getLeafPath(snapshot: AnyMachineSnapshot): string {
  const innermost = getActiveNodes(snapshot).reduce((deepest, node) =>
    node.path.length > deepest.path.length ? node : deepest,
  );
  return innermost.path.join('.');
}

/** All leaf states, in definition order. */
export function listLeaves(machine: AnyStateMachine): string[] {
  const leaves: string[] = [];
  const visit = (node: AnyStateNode): void => {
    const inner = Object.values(node.states) as AnyStateNode[];
    if (inner.length === 0) leaves.push(node.path.join('.'));
    else inner.forEach(visit);
  };
  visit(machine.root);
  return leaves;
}
