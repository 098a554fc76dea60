/** Finds what a machine has that cannot be durable, before any run relies on it. */

import type { AnyStateMachine, AnyStateNode } from 'xstate';
import { findStepBuilder } from './definition.ts';
import { getPath, type MachineIndex } from './machine-index.ts';

/** What `enqueueActions` adds is checked at its transition. */
const DURABLE_ACTIONS: ReadonlySet<unknown> = new Set(
  ['assign', 'raise', 'cancel', 'log', 'enqueueActions'].map((name) => `xstate.${name}`),
);

export function describeUndurableAction(name: string): string {
  return `the action "${name}" would be lost or repeated in a failure: use assign, raise, cancel and log, and make each effect an invoke of fromFunction`;
}

export const UNDURABLE_ACTOR =
  'would be lost or repeated in a failure: invoke fromFunction, fromCommand or fromWorkflow';

/** Returns the first fault, with its state's name and the remedy. */
export function findUndurable(machine: AnyStateMachine, index: MachineIndex): string | undefined {
  for (const node of index.nodes.values()) {
    const [fault] = listFaults(machine, node);
    if (fault !== undefined)
      return `in ${node.parent ? `the state "${getPath(node)}"` : 'the root state'}, ${fault}`;
  }
  return undefined;
}

function* listFaults(machine: AnyStateMachine, node: AnyStateNode): Generator<string> {
  const { actors, actions, delays, guards } = machine.implementations;
  if (node.parent && /\.| (invoke|after) /.test(node.key))
    yield 'the name has ".", " invoke " or " after ", by which runs tell its parts: rename it';
  for (const { src, systemId, onSnapshot } of [node.config.invoke ?? []].flat()) {
    const name = typeof src === 'string' ? ` "${src}"` : '';
    if (findStepBuilder(typeof src === 'string' ? actors[src] : src) === undefined)
      yield `the actor${name} ${UNDURABLE_ACTOR}`;
    if ((systemId ?? onSnapshot) !== undefined)
      yield `the actor${name} has systemId or onSnapshot, but a step only ends: remove them`;
  }
  for (const { delay } of node.after)
    if (typeof delay === 'string' && delays[delay] === undefined)
      yield `the delay "${delay}" is not defined: add it to setup({ delays })`;
  const transitions = [...node.transitions.values(), node.always ?? []].flat();
  for (const { guard } of transitions) {
    const name = typeof guard === 'object' ? guard.type : guard;
    if (typeof name === 'string' && guards[name] === undefined)
      yield `the guard "${name}" is not defined: add it to setup({ guards })`;
  }
  const initial = node.type === 'compound' ? [node.initial] : [];
  const ofTransitions = [...transitions, ...initial].flatMap((transition) => transition.actions);
  for (const action of [...node.entry, ...node.exit, ...ofTransitions]) {
    const name = typeof action === 'object' ? action.type : action;
    const resolved = typeof name === 'string' ? actions[name] : name;
    if (!DURABLE_ACTIONS.has((resolved as { type?: string } | undefined)?.type))
      yield describeUndurableAction(typeof name === 'string' ? name : name.name || 'anonymous');
  }
}
