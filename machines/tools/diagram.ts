/**
 * Renders a statechart as a Mermaid stateDiagram-v2. Mermaid cannot draw an arrow between the
 * children of different compound states, so such an arrow connects the compound states, and its
 * label names the real source and target.
 */
import type { AnyStateMachine, AnyTransitionDefinition, AnyStateNode as Node } from 'xstate';
import { getActionName, getEventName, getGuardName, getInitialLeaf, isNamed } from './walk.ts';

export function renderDiagram(machine: AnyStateMachine): string {
  return `${['stateDiagram-v2', ...renderChildren(machine.root, 1)].join('\n')}\n`;
}

/**
 * Describes what the diagram cannot show: transitions of the root, and the actions of compound
 * states.
 */
export function listRemarks(machine: AnyStateMachine): string[] {
  const everywhere = listTransitions(machine.root).map(
    (transition) =>
      `From every state but the final ones, ${formatTrigger(transition)} leads to ${getTargets(transition)[0]!.path.join('.')}.`,
  );
  const parent = descendants(machine.root)
    .filter((node) => getChildren(node).length > 0 && listNotes(node).length > 0)
    .map((node) => `In all of ${node.path.join('.')}: ${listNotes(node).join('; ')}.`);
  return [...everywhere, ...parent];
}

function renderChildren(parent: Node, depth: number): string[] {
  const indent = '  '.repeat(depth);
  const lines = [`${indent}[*] --> ${getMermaidId(getInitial(parent))}`];
  for (const node of getChildren(parent)) {
    const named =
      node.key === getMermaidId(node)
        ? getMermaidId(node)
        : `state "${node.key}" as ${getMermaidId(node)}`;
    if (getChildren(node).length > 0) {
      lines.push(`${indent}state "${node.key}" as ${getMermaidId(node)} {`);
      lines.push(...renderChildren(node, depth + 1), `${indent}}`);
    } else {
      lines.push(indent + named);
      lines.push(...listNotes(node).map((note) => `${indent}${getMermaidId(node)} : ${note}`));
    }
  }
  for (const [ends, labels] of arrowsWithin(parent))
    lines.push(`${indent}${ends} : ${labels.join(', ')}`);
  for (const node of getChildren(parent))
    if (node.type === 'final') lines.push(`${indent}${getMermaidId(node)} --> [*]`);
  return lines;
}

/** Lists a state's entry and exit actions and its targetless transitions. */
function listNotes(node: Node): string[] {
  const quiet = listTransitions(node).filter(
    ({ target, actions }) => target === undefined && actions.length > 0,
  );
  return [
    ...list('entry', node.entry),
    ...list('exit', node.exit),
    ...quiet.map(
      (transition) =>
        `${formatTrigger(transition)} / ${transition.actions.map(getActionName).filter(isNamed).join(', ')}`,
    ),
  ];
}

function list(word: string, actions: readonly unknown[]): string[] {
  const names = actions.map(getActionName).filter(isNamed);
  return names.length === 0 ? [] : [`${word} / ${names.join(', ')}`];
}

/**
 * Collects the transitions whose least common ancestor is this state, with their labels grouped by
 * source and target.
 */
function arrowsWithin(parent: Node): Map<string, string[]> {
  const arrows = new Map<string, string[]>();
  for (const source of descendants(parent))
    for (const transition of listTransitions(source))
      for (const target of getTargets(transition)) {
        if (findCommonAncestor(source, target) !== parent) continue;
        const from = childTowards(parent, source);
        const to = childTowards(parent, target);
        const ends = `${getMermaidId(from)} --> ${getMermaidId(to)}`;
        arrows.set(ends, [
          ...(arrows.get(ends) ?? []),
          formatLabel(transition, source, from, target, to),
        ]);
      }
  return arrows;
}

function formatLabel(
  transition: AnyTransitionDefinition,
  source: Node,
  from: Node,
  target: Node,
  to: Node,
): string {
  const where = [
    ...(from === source ? [] : [`from ${relative(from, source)}`]),
    ...(to === target || target === getInitialLeaf(to) ? [] : [`to ${relative(to, target)}`]),
  ];
  return [formatTrigger(transition), ...(where.length === 0 ? [] : [`(${where.join(', ')})`])].join(
    ' ',
  );
}

function formatTrigger(transition: AnyTransitionDefinition): string {
  const guard = getGuardName(transition.guard);
  const name = transition.eventType === '' ? 'at once' : getEventName(transition.eventType);
  return guard === undefined ? name : `${name} [${guard}]`;
}

function listTransitions(node: Node): AnyTransitionDefinition[] {
  return [...[...node.transitions.values()].flat(), ...(node.always ?? [])];
}

function getTargets(transition: AnyTransitionDefinition): readonly Node[] {
  return (transition.target ?? []) as readonly Node[];
}

function getChildren(node: Node): Node[] {
  return Object.values(node.states);
}

function descendants(node: Node): Node[] {
  return getChildren(node).flatMap((inner) => [inner, ...descendants(inner)]);
}

function listAncestors(node: Node): Node[] {
  return node.parent === undefined ? [] : [node.parent, ...listAncestors(node.parent)];
}

/** The least common proper ancestor, so that a self-transition is drawn in the state's parent. */
function findCommonAncestor(source: Node, target: Node): Node | undefined {
  const ofTarget = listAncestors(target);
  return listAncestors(source).find((parent) => ofTarget.includes(parent));
}

function childTowards(parent: Node, node: Node): Node {
  return [node, ...listAncestors(node)].find((child) => child.parent === parent)!;
}

function relative(parent: Node, inner: Node): string {
  return inner.path.slice(parent.path.length).join('.');
}

function getInitial(node: Node): Node {
  return (node.initial.target as readonly Node[])[0]!;
}

function getMermaidId(node: Node): string {
  return node.path.join('_');
}
