/**
 * Renders a statechart as a transition table: the target and the ordered actions for every leaf
 * state and event. The tables in machines/tables/ are the specification, so review any difference
 * before you regenerate them.
 */
import type { AnyStateMachine } from 'xstate';
import type { Chart } from './catalogue.ts';
import { listLeaves, type Step, walk } from './walk.ts';

export function renderTable(chart: Chart): string {
  const { steps } = walk(chart);
  const states = listLeaves(chart.machine).map((state) => formatState(chart, state, steps));
  return `# ${chart.name}\n\n${states.join('\n')}`;
}

function formatState(chart: Chart, state: string, all: readonly Step[]): string {
  const steps = all.filter(({ from }) => from === state);
  if (steps.length === 0) return `${state}\n  ${explainEmptyState(chart.machine, state)}\n`;
  const delays = [...new Set(steps.map(({ event }) => event))].filter(
    (event) => !(event in chart.events),
  );
  const lines: string[] = [];
  for (const event of [...Object.keys(chart.events), ...delays]) {
    const outcomes = new Set(
      steps.filter((step) => step.event === event && step.to !== 'refused').map(formatOutcome),
    );
    for (const outcome of [...outcomes].sort(guardedFirst)) lines.push(`${event} ${outcome}`);
  }
  const refused = Object.keys(chart.events).filter((event) =>
    steps.some((step) => step.event === event && step.to === 'refused'),
  );
  if (refused.length > 0) lines.push(`refused: ${refused.join(', ')}`);
  return `${state}\n${lines.map((line) => `  ${line}\n`).join('')}`;
}

/** Explains why a state has no transitions in the table. */
function explainEmptyState(machine: AnyStateMachine, state: string): string {
  const node = machine.getStateNodeById(`${machine.id}.${state}`);
  if (node.type === 'final') return 'final';
  return node.always === undefined ? 'never reached' : 'never stayed in';
}

function formatOutcome({ to, again, guard, actions }: Step): string {
  const condition = guard === undefined ? '' : `[${guard}] `;
  const target = again ? `${to} again` : to;
  return `${condition}→ ${target}${actions.length === 0 ? '' : ` / ${actions.join(', ')}`}`;
}

function guardedFirst(one: string, other: string): number {
  const order = Number(other.startsWith('[')) - Number(one.startsWith('['));
  return order !== 0 ? order : one < other ? -1 : 1;
}
