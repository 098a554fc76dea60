/** Renders one frame of `mesozoo top` from a model and a screen size. A pure function. */

import type { ClusterState } from '#protocol/cluster/cluster-api.ts';
import { groupByCause, isMuted } from '#protocol/cluster/problems.ts';
import { formatDuration, pluralize } from '#protocol/core/format.ts';
import { isFinal, type TaskState, taskStates } from '#protocol/tasks/task-states.ts';
import { formatState } from '../format/labels.ts';
import { sanitize } from '../format/sanitize.ts';
import { formatNumber, formatPercent } from '../format/table.ts';
import { formatLocalClock } from '../format/times.ts';
import type { Rates } from './rates.ts';
import type { Sample } from './sample.ts';
import {
  buildAgentSection,
  buildFrameworkSection,
  buildQueueSection,
  buildTaskSection,
  renderResources,
  type Section,
} from './sections.ts';
import { createPainter, cutLine, divideRows, fitCell, justify, type Paint } from './text.ts';
import { keysHelp, type View } from './view.ts';

const PROBLEMS_SHOWN = 3;

export interface Model {
  readonly cluster: string;
  /** The latest sample. */
  readonly sample: Sample;
  /** The latest sample in which a master responded. It is shown until a master responds again. */
  readonly lastGoodSample: Sample | undefined;
  /** When the masters stopped responding. */
  readonly unavailableSinceMs: number | undefined;
  /** Undefined while no master responds, and until there are two samples from the same leader. */
  readonly rates: Rates | undefined;
  readonly view: View;
}

export interface Size {
  readonly columns: number;
  /** Infinite when the frame is printed once instead of drawn on a screen. */
  readonly rows: number;
}

/** Returns lines that fit the given size. */
export function renderFrame(model: Model, size: Size, coloured: boolean): string[] {
  const paint = createPainter(coloured);
  const head = [...renderHeadline(model, size, paint), ...renderSummary(model, paint, coloured)];
  const onScreen = Number.isFinite(size.rows);
  const foot = onScreen ? [renderFooter(model.view, size, paint)] : [];
  const body = model.view.help
    ? renderHelp()
    : renderSections(
        buildSections(model, size, paint, coloured),
        size.rows - head.length - foot.length,
        paint,
      );
  const bodyRows = size.rows - foot.length;
  const lines = [...head, ...body].slice(0, Math.max(0, bodyRows));
  // Pad, so that the footer is on the last row.
  if (onScreen) while (lines.length < bodyRows) lines.push('');
  return [...lines, ...foot].slice(-size.rows).map((line) => cutLine(line, size.columns));
}

function renderHeadline(
  { cluster, sample, unavailableSinceMs, view, lastGoodSample }: Model,
  size: Size,
  paint: Paint,
) {
  const time = formatLocalClock(sample.wallMs).slice(0, 8);
  const refresh = view.paused ? 'paused' : `every ${formatNumber(view.intervalSeconds, 1)}s`;
  const right = Number.isFinite(size.rows) ? `${refresh}  ${time}` : time;
  const { state } = sample;
  if (state !== undefined) {
    const { masterId, epoch, since } = state.leader;
    const leads = `${cluster}: ${sanitize(masterId)} leads for ${formatDuration(sample.wallMs - since)} (epoch ${epoch})`;
    return [paint('bold', justify(leads, right, size.columns))];
  }
  const forMs = sample.atMs - (unavailableSinceMs ?? sample.atMs);
  const description = `${cluster}: ${describeOutage(sample)}, for ${formatDuration(forMs)}`;
  const line = paint(
    ['bold', 'inverse', 'red'],
    fitCell(justify(description, right, size.columns), size.columns),
  );
  if (lastGoodSample === undefined) return [line];
  return [
    line,
    paint('dim', `The data below is ${formatDuration(sample.atMs - lastGoodSample.atMs)} old.`),
  ];
}

function describeOutage({ isConnected, coordsRespond, masters }: Sample): string {
  if (!isConnected) return 'no connection to NATS, still trying';
  if (!coordsRespond) return 'no leader, and no coord responds';
  if (masters.length === 0) return 'the coords respond, but no master is registered';
  return `no leader, ${pluralize(masters.length, 'master is', 'masters are')} registered`;
}

function renderSummary(
  { sample, lastGoodSample, rates }: Model,
  paint: Paint,
  coloured: boolean,
): string[] {
  const { state, metrics } = lastGoodSample ?? {};
  const label = (name: string) => paint('bold', name.padEnd(8));
  const lines: string[] = [];
  const masters = formatMasters(sample, lastGoodSample);
  if (state !== undefined) {
    const decided =
      rates === undefined ? '' : `, ${formatNumber(rates.decidedPerSecond, 1)} slots/s`;
    lines.push(`${label('Quorum')}${formatQuorum(state, paint)}${decided}`);
  }
  if (masters !== '') lines.push(`${label('Masters')}${masters}`);
  if (state !== undefined) lines.push(`${label('Tasks')}${formatTaskCounts(state, coloured)}`);
  if (metrics !== undefined) {
    const perSecond = (value: number | undefined) =>
      value === undefined ? '-' : `${formatNumber(value, 1)}/s`;
    const { secondsP50, secondsP99 } = metrics.taskSchedulingDelay;
    const seconds = (value: number | null) => (value === null ? '-' : formatDuration(value * 1000));
    lines.push(
      `${label('Rates')}submitted ${perSecond(rates?.submittedPerSecond)}, ended ${perSecond(rates?.endedPerSecond)}; ` +
        `wait p50 ${seconds(secondsP50)}, p99 ${seconds(secondsP99)}; success ${formatPercent(metrics.taskSuccessRate)}`,
    );
  }
  const problems = groupByCause(state?.problems ?? []).filter((one) => !isMuted(one));
  for (const { severity, message } of problems.splice(0, PROBLEMS_SHOWN))
    lines.push(
      label('Problem') + paint(severity === 'warning' ? 'yellow' : 'red', sanitize(message)),
    );
  if (problems.length > 0)
    lines.push(`${label('')}and ${problems.length} more: see "mesozoo status"`);
  return lines;
}

function formatQuorum({ coords }: ClusterState, paint: Paint): string {
  if (coords.length === 0) return paint('red', 'no coord responds');
  const leads = coords.find(({ role }) => role === 'leading');
  const others = coords.filter((coord) => coord !== leads).sort((a, b) => a.id - b.id);
  const rest = others.map(({ id, role }) => `coord-${id} ${role}`);
  const first = leads === undefined ? paint('red', 'no leader') : `coord-${leads.id} leads`;
  return [first, ...rest].join(', ');
}

function formatMasters(sample: Sample, lastGoodSample: Sample | undefined): string {
  // The list comes from the coords, and is also empty when they do not respond.
  const masters = sample.masters.length > 0 ? sample.masters : (lastGoodSample?.masters ?? []);
  const leader = sample.state?.leader.masterId;
  return masters
    .map(({ id }) => `${sanitize(id)} ${id === leader ? 'leads' : 'standby'}`)
    .join(', ');
}

function formatTaskCounts(state: ClusterState, coloured: boolean): string {
  const count = (each: TaskState) => `${state.tasks[each]} ${formatState(each, coloured)}`;
  const some = (each: TaskState) => (state.tasks[each] ?? 0) > 0;
  const live = taskStates.filter((each) => !isFinal(each) && some(each));
  const ended = taskStates.filter((each) => isFinal(each) && some(each));
  if (live.length + ended.length === 0) return 'none';
  return [live, ended]
    .filter((each) => each.length > 0)
    .map((each) => each.map(count).join('  '))
    .join('  |  ');
}

function buildSections(model: Model, size: Size, paint: Paint, coloured: boolean): Section[] {
  const { lastGoodSample, view } = model;
  if (lastGoodSample?.state === undefined) return [];
  const { columns } = size;
  return [
    { head: [], rows: renderResources(lastGoodSample.state.agents, columns, paint), empty: '' },
    buildAgentSection(lastGoodSample.state.agents, view, columns, paint),
    buildFrameworkSection(lastGoodSample.state.frameworks, columns, paint),
    buildQueueSection(lastGoodSample.metrics?.queues ?? {}, view, columns, paint),
    buildTaskSection(lastGoodSample, view, columns, coloured, paint),
  ];
}

/** Screens with fewer rows have no blank lines between sections. */
const ROWS_WITH_SPACE = 30;

/** Cuts each section to its share of the rows, and shows how many rows are hidden. */
function renderSections(all: readonly Section[], rows: number, paint: Paint): string[] {
  const present = all.filter(
    ({ rows: sectionRows, empty }) => sectionRows.length > 0 || empty !== '',
  );
  const space = rows >= ROWS_WITH_SPACE ? [''] : [];
  const fixed = present.reduce((sum, { head }) => sum + space.length + head.length, 0);
  const needed = present.map(({ rows: sectionRows }) => Math.max(1, sectionRows.length));
  const shares = Number.isFinite(rows) ? divideRows(needed, rows - fixed) : needed;
  return present.flatMap(({ head, rows: sectionRows, empty }, index) => {
    const share = shares[index]!;
    if (sectionRows.length === 0) return [...space, ...head, paint('dim', empty)];
    if (sectionRows.length <= share) return [...space, ...head, ...sectionRows];
    const more = paint('dim', `… ${sectionRows.length - share + 1} more`);
    return [...space, ...head, ...sectionRows.slice(0, Math.max(0, share - 1)), more];
  });
}

function renderHelp(): string[] {
  return [
    '',
    ...keysHelp.map(([key, description]) => `  ${key.padEnd(10)} ${description}`),
    '',
  ].concat('  Bars: █ used, ▓ used by revocable tasks, ▒ allocated but unused, · free.');
}

function renderFooter(view: View, size: Size, paint: Paint): string {
  const text = `q quit  space ${view.paused ? 'resume' : 'pause'}  t ${view.tasks}  s ${view.taskOrder}  a ${view.agentOrder}  u ${view.queueOrder}  ? help`;
  return paint('inverse', fitCell(` ${text}`, size.columns));
}
