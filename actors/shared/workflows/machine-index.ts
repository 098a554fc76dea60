/** Finds the states, steps and timers of a user's machine by the names under which runs store them. */

import type { AnyStateMachine, AnyStateNode, StateValue } from 'xstate';

/** An `invoke` or an `after`. */
export interface Awaited {
  readonly name: string;
  readonly node: AnyStateNode;
  /** XState's id of the actor, or the type of the timer's event. Both contain the state's id. */
  readonly id: string;
}

export class MachineIndex {
  /** By path. The root has the empty one. */
  readonly nodes = new Map<string, AnyStateNode>();
  readonly steps = new Map<string, Awaited>();
  readonly timers = new Map<string, Awaited>();
  private readonly byNode = new Map<AnyStateNode, { steps: Awaited[]; timers: Awaited[] }>();

  constructor(machine: AnyStateMachine) {
    this.add(machine.root);
  }

  has(point: string): boolean {
    return this.nodes.has(point) || this.steps.has(point) || this.timers.has(point);
  }

  listPoints(): string[] {
    return [...this.nodes.keys(), ...this.steps.keys(), ...this.timers.keys()];
  }

  listAwaited(nodes: readonly AnyStateNode[], kind: 'steps' | 'timers'): Awaited[] {
    return nodes.flatMap((node) => this.byNode.get(node)![kind]);
  }

  private add(node: AnyStateNode): void {
    const path = getPath(node);
    const configs = [node.config.invoke ?? []].flat();
    const steps = node.invoke.map(({ id }, position) => {
      const name = `${path} invoke ${configs[position]?.id ?? position}`.trimStart();
      return { name, node, id };
    });
    // A timer has one definition for each of its guarded transitions.
    const delays = new Map(node.after.map(({ delay, eventType }) => [delay, eventType]));
    const timers = Array.from(delays, ([delay, id]) => ({
      name: `${path} after ${delay}`.trimStart(),
      node,
      id,
    }));
    this.nodes.set(path, node);
    this.byNode.set(node, { steps, timers });
    for (const step of steps) this.steps.set(step.name, step);
    for (const timer of timers) this.timers.set(timer.name, timer);
    for (const child of Object.values(node.states)) this.add(child);
  }
}

export function getPath(node: AnyStateNode): string {
  return node.path.join('.');
}

/** Returns the node and the active ones below it, outer states first. */
export function listActive(node: AnyStateNode, value: StateValue | undefined): AnyStateNode[] {
  if (typeof value === 'string') return [node, node.states[value]!];
  const below = Object.entries(value ?? {}).flatMap(([key, inner]) =>
    listActive(node.states[key]!, inner),
  );
  return [node, ...below];
}

/** XState completes the value: it takes `{}` for a state's initial one. */
export function toStateValue(nodes: readonly AnyStateNode[]): StateValue {
  type Tree = { [key: string]: Tree };
  const value: Tree = {};
  for (const { path } of nodes) path.reduce((outer, key) => (outer[key] ??= {}), value);
  return value;
}
