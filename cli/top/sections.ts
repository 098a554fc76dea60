/**
 * The sections of a frame: resources, agents, frameworks, queues and tasks. Rows are laid out for
 * the screen's width.
 */

import { getAgentName } from '#protocol/agents/agent-ids.ts';
import { deriveAgentState } from '#protocol/cluster/agent-api.ts';
import type { AgentView, FrameworkView, Metrics } from '#protocol/cluster/cluster-api.ts';
import { sumLending } from '#protocol/cluster/lending.ts';
import { formatDuration, formatMebibytes } from '#protocol/core/format.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { formatFailure } from '#protocol/tasks/text/format-result.ts';
import { formatTaskNumber } from '#protocol/tasks/text/task-label.ts';
import { createAgentFormatter, formatState, paintState } from '../format/labels.ts';
import { sanitize } from '../format/sanitize.ts';
import { formatNumber, formatPercent } from '../format/table.ts';
import { measureWidth } from '../format/text-width.ts';
import { formatAllocatedMemory, getAllocation, isRevocable } from '../tasks/allocation.ts';
import type { Sample } from './sample.ts';
import { type BarAmounts, fitCell, type Paint, renderBar } from './text.ts';
import { sortAgents, sortQueues, type View } from './view.ts';

export interface Section {
  readonly head: readonly string[];
  readonly rows: readonly string[];
  /** Shown if there are no rows. If this is empty too, the section is omitted. */
  readonly empty: string;
}

interface Cell<Row> {
  readonly title: string;
  readonly width: number;
  readonly align?: 'left' | 'right';
  readonly text: (row: Row) => string;
  /** Adds colours to the padded text. */
  readonly paint?: (row: Row, fitted: string) => string;
}

/** Lays out a header and rows with two spaces between columns. */
function renderGrid<Row>(cells: readonly Cell<Row>[], rows: readonly Row[], paint: Paint) {
  const line = (each: (column: Cell<Row>) => string) => cells.map(each).join('  ').trimEnd();
  return {
    head: [
      paint(
        'bold',
        line(({ title, width, align }) => fitCell(title, width, align)),
      ),
    ],
    rows: rows.map((row) =>
      line(({ width, align, text, paint: colour }) => {
        const fitted = fitCell(text(row), width, align);
        return colour === undefined ? fitted : colour(row, fitted);
      }),
    ),
  };
}

const fitWidth = (texts: readonly string[], min: number, max: number) =>
  Math.max(
    min,
    Math.min(max, ...[Math.max(0, ...texts.map((text) => measureWidth(sanitize(text))))]),
  );

function sumAmounts(agents: readonly AgentView[], name: 'cpus' | 'mem'): BarAmounts {
  const sum = (of: (agent: AgentView) => number) =>
    agents.reduce((total, agent) => total + of(agent), 0);
  return {
    used: sum((agent) => agent.used[name]),
    revocable: sum((agent) => agent.lending?.used[name] ?? 0),
    allocated: sum((agent) => agent.total[name] - agent.available[name]),
    total: sum((agent) => agent.total[name]),
  };
}

export function renderResources(
  agents: readonly AgentView[],
  columns: number,
  paint: Paint,
): string[] {
  if (agents.length === 0) return [];
  const lent = sumLending(agents)?.lent;
  const line = (name: 'cpus' | 'mem', format: (amount: number) => string) => {
    const sums = sumAmounts(agents, name);
    const loans = lent?.cpus ? `, ${format(lent[name])} lent` : '';
    const text = `${format(sums.allocated)} of ${format(sums.total)} allocated${loans}, ${format(sums.used)} used`;
    const width = Math.max(10, Math.min(60, columns - 8 - 2 - (loans === '' ? 44 : 58)));
    return `${paint('bold', (name === 'cpus' ? 'CPUs' : 'Memory').padEnd(8))}${renderBar(sums, width, paint)}  ${text}`;
  };
  return [line('cpus', (amount) => formatNumber(amount, 2)), line('mem', formatMebibytes)];
}

export function buildAgentSection(
  agents: readonly AgentView[],
  view: View,
  columns: number,
  paint: Paint,
): Section {
  const formatAgent = createAgentFormatter(agents);
  const id = fitWidth(agents.map(formatAgent), 8, columns < 120 ? 14 : 28);
  const host =
    columns < 120
      ? 0
      : fitWidth(
          agents.map(({ hostname }) => hostname),
          4,
          20,
        );
  // The two bars share the width that remains after the other columns and the gaps.
  const width = Math.max(6, Math.min(30, Math.floor((columns - id - (host && host + 2) - 49) / 2)));
  const bars = (name: 'cpus' | 'mem'): Cell<AgentView> => ({
    title: '',
    width,
    text: () => '',
    paint: (agent) => renderBar(sumAmounts([agent], name), width, paint),
  });
  const figures = (agent: AgentView, name: 'cpus' | 'mem', format: (amount: number) => string) =>
    `${format(agent.total[name] - agent.available[name])}/${format(agent.total[name])}`;
  const cells: Cell<AgentView>[] = [
    { title: 'AGENT', width: id, text: formatAgent },
    ...(host === 0
      ? []
      : [{ title: 'HOST', width: host, text: (agent: AgentView) => agent.hostname }]),
    {
      title: 'STATE',
      width: 11,
      text: deriveAgentState,
      paint: (agent, fitted) => (agent.state === 'active' ? fitted : paint('red', fitted)),
    },
    { ...bars('cpus'), title: 'CPUS' },
    {
      title: '',
      width: 8,
      align: 'right',
      text: (agent) => figures(agent, 'cpus', (n) => formatNumber(n, 1)),
    },
    { ...bars('mem'), title: 'MEMORY' },
    {
      title: '',
      width: 13,
      align: 'right',
      text: (agent) =>
        figures(agent, 'mem', (amount) =>
          formatMebibytes(amount).replace('iB', '').replace(' ', ''),
        ),
    },
    { title: 'TASKS', width: 5, align: 'right', text: (agent) => String(agent.attempts) },
  ];
  return {
    ...renderGrid(cells, sortAgents(agents, view.agentOrder), paint),
    empty: 'No agent is registered.',
  };
}

/** Omitted if the bundled framework is the only one. */
export function buildFrameworkSection(
  frameworks: readonly FrameworkView[],
  columns: number,
  paint: Paint,
): Section {
  const rows = frameworks.length > 1 ? frameworks : [];
  const widest = (texts: readonly string[]) => fitWidth(texts, 9, columns < 120 ? 20 : 40);
  const right = { align: 'right' as const };
  return {
    ...renderGrid(
      [
        {
          title: 'FRAMEWORK',
          width: widest(rows.map(({ frameworkId }) => frameworkId)),
          text: (row) => row.frameworkId,
        },
        { title: 'NAME', width: widest(rows.map(({ name }) => name)), text: (row) => row.name },
        { title: 'STATE', width: 22, text: (row) => row.state },
        { title: 'TASKS', width: 6, ...right, text: (row) => String(row.tasks) },
        { title: 'OFFERS', width: 6, ...right, text: (row) => String(row.offers) },
        { title: 'CPUS', width: 6, ...right, text: (row) => formatNumber(row.allocated.cpus, 2) },
      ],
      rows,
      paint,
    ),
    empty: '',
  };
}

export function buildQueueSection(
  queues: Metrics['queues'],
  view: View,
  columns: number,
  paint: Paint,
): Section {
  const rows = sortQueues(
    Object.entries(queues).map(([name, queue]) => ({ ...queue, name })),
    view.queueOrder,
  );
  const name = fitWidth(
    rows.map((row) => row.name),
    8,
    columns < 120 ? 20 : 40,
  );
  const right = { align: 'right' as const };
  return {
    ...renderGrid(
      [
        { title: 'ROLE', width: name, text: (row) => row.name },
        { title: 'WAITING', width: 8, ...right, text: (row) => String(row.waiting) },
        { title: 'RUNNING', width: 8, ...right, text: (row) => String(row.running) },
        { title: 'CPUS', width: 8, ...right, text: (row) => formatNumber(row.allocatedCpus, 2) },
        { title: 'MEMORY', width: 10, ...right, text: (row) => formatMebibytes(row.allocatedMem) },
        { title: 'SUCCESS', width: 8, ...right, text: (row) => formatPercent(row.successRate) },
        {
          title: 'WAIT',
          width: 6,
          ...right,
          text: ({ delaySecondsMean: mean }) => (mean === null ? '-' : formatDuration(mean * 1000)),
        },
      ],
      rows,
      paint,
    ),
    empty: '',
  };
}

export function buildTaskSection(
  { tasks, wallMs }: Sample,
  view: View,
  columns: number,
  coloured: boolean,
  paint: Paint,
): Section {
  const wide = columns >= 120;
  // `tasks` is undefined if the master has not answered the listing in time.
  const rows = tasks ?? [];
  const id = fitWidth(rows.map(formatTaskNumber), 4, wide ? 36 : 20);
  const queue = fitWidth(
    rows.map(({ request }) => request.queue),
    7,
    wide ? 20 : 8,
  );
  const fixed = id + queue + 12 + 8 + 5 + (wide ? 9 : 0) + 2 * (wide ? 7 : 6);
  const rest = Math.max(16, columns - fixed);
  const name = fitWidth(
    rows.map((task) => task.name),
    8,
    Math.floor(rest / 2),
  );
  const cells: Cell<TaskView>[] = [
    { title: 'TASK', width: id, text: formatTaskNumber },
    { title: 'NAME', width: name, text: (task) => task.name },
    { title: 'ROLE', width: queue, text: (task) => task.request.queue },
    {
      title: 'STATE',
      width: 12,
      text: (task) => formatState(task.state),
      paint: (task, fitted) => paintState(fitted, task.state, coloured),
    },
    {
      title: 'AGE',
      width: 8,
      align: 'right',
      text: (task) => formatDuration(wallMs - task.submittedAtMs),
    },
    {
      title: 'CPUS',
      width: 5,
      align: 'right',
      text: (task) => formatNumber(getAllocation(task).cpus, 2),
    },
    ...(wide
      ? [
          {
            title: 'MEMORY',
            width: 9,
            align: 'right' as const,
            text: (task: TaskView) => formatAllocatedMemory(task),
          },
        ]
      : []),
    { title: 'AGENT', width: Math.max(5, rest - name), text: formatAgentOrResult },
  ];
  return { ...renderGrid(cells, rows, paint), empty: formatNoTasks(tasks, view) };
}

function formatAgentOrResult(task: TaskView): string {
  if (isFinal(task.state)) return formatFailure(task);
  return task.state === 'TASK_QUEUED' || task.state === 'TASK_BLOCKED'
    ? ''
    : `${getAgentName(task.attempt?.agentId ?? '')}${isRevocable(task) ? ', revocable' : ''}`;
}

function formatNoTasks(tasks: readonly TaskView[] | undefined, view: View): string {
  if (tasks === undefined) return 'The task list is unavailable.';
  const phrases = {
    'waiting and running': 'is waiting or running',
    waiting: 'is waiting',
    running: 'is running',
  };
  return view.tasks === 'all' ? 'There are no tasks.' : `No task ${phrases[view.tasks]}.`;
}
