/** The text of `mesozoo workflow`. */

import { formatDuration, pluralize } from '#protocol/core/format.ts';
import type {
  RunSummary,
  RunView,
  TransitionView,
  WorkflowView,
} from '#protocol/workflows/run-views.ts';
import { formatState } from '../../format/labels.ts';
import { sanitize } from '../../format/sanitize.ts';
import { formatPairs, formatTable } from '../../format/table.ts';
import { formatLocalTime } from '../../format/times.ts';
import { formatValue } from '../../tasks/call-outcome.ts';

export function formatWorkflows(workflows: readonly Omit<WorkflowView, 'definition'>[]): string {
  return formatTable(
    [
      { title: 'WORKFLOW', value: ({ workflow }) => workflow },
      { title: 'SERVICE', value: ({ service }) => service },
      { title: 'ACTIVE', align: 'right', value: ({ runs }) => runs.active ?? 0 },
      { title: 'STOPPED', align: 'right', value: ({ runs }) => runs.stopped ?? 0 },
      { title: 'HELD', align: 'right', value: ({ runs }) => runs.held ?? 0 },
      {
        title: 'STATES',
        value: ({ states }) =>
          sanitize(
            Object.entries(states)
              .filter(([path]) => !path.includes('.'))
              .map(([path, count]) => `${path} ${count}`)
              .join(', '),
          ) || undefined,
      },
    ],
    workflows,
  );
}

export function formatRuns(runs: readonly RunSummary[]): string {
  return formatTable(
    [
      { title: 'NUMBER', value: ({ number }) => number },
      { title: 'ID', value: ({ id }) => id && sanitize(id) },
      { title: 'OWNER', value: ({ owner }) => owner },
      { title: 'STATUS', value: ({ status }) => status },
      { title: 'STATES', value: formatStates },
      { title: 'SINCE', value: ({ changedAtMs }) => formatLocalTime(changedAtMs) },
    ],
    runs,
  );
}

/** `run 12 is active in awaiting` */
export function formatRunLine(run: RunSummary): string {
  const where = run.states.length === 0 ? '' : ` in ${formatStates(run)}`;
  return `run ${run.number} is ${run.status}${where}`;
}

export function formatRun(run: RunView): string {
  const { failure: error, steps, timers, pending, transitions, transitionsDropped, nowMs } = run;
  const rows: (readonly [string, string | undefined])[] = [
    ['workflow', run.workflow],
    ['id', run.id],
    ['number', String(run.number)],
    ['owner', run.owner],
    ['status', run.status],
    ['states', formatStates(run)],
    ['started', formatLocalTime(run.startedAtMs)],
    ['error', error && `${error.name}: ${error.message}`],
    ['remedy', error && `repair the cause, and run "mesozoo workflow retry ${run.number}"`],
    ...steps.map(({ name, taskId, state }) => {
      return ['step', `${name}: ${state ? formatState(state) : 'waits'}, task ${taskId}`] as const;
    }),
    ...timers.map(({ name, dueAtMs }) => {
      const due = `${formatLocalTime(dueAtMs)}, in ${formatDuration(dueAtMs - nowMs)}`;
      return ['timer', `${name}: ${due}`] as const;
    }),
    ['not applied', pending === 0 ? undefined : pluralize(pending, 'trigger')],
    ['context', formatValue(run.context)],
    ['output', formatValue(run.output)],
  ];
  const pairs = formatPairs(
    rows.flatMap(([name, value]) =>
      value === undefined ? [] : [[name, sanitize(value)] as const],
    ),
  );
  if (transitions.length === 0) return pairs;
  const dropped = `${pluralize(transitionsDropped, 'earlier transition')} not kept\n`;
  return `${pairs}\n${transitionsDropped === 0 ? '' : dropped}${formatTransitions(transitions)}`;
}

function formatTransitions(transitions: readonly TransitionView[]): string {
  return formatTable(
    [
      { title: 'TIME', value: ({ atMs }) => formatLocalTime(atMs) },
      { title: 'TRIGGER', value: ({ kind, name }) => (name ? `${kind} ${sanitize(name)}` : kind) },
      { title: 'STATES', value: (one) => (one.isIgnored ? '(ignored)' : formatStates(one)) },
      { title: 'NEW STEPS', value: ({ steps }) => steps?.map(({ taskId }) => taskId).join(' ') },
    ],
    transitions,
  );
}

function formatStates({ states }: { readonly states: readonly string[] }): string | undefined {
  return sanitize(states.join(', ')) || undefined;
}
