/** `mesozoo status`: the cluster's health, problems, work and free resources. */

import type { Command } from 'commander';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { deriveAgentState, formatAgentReason } from '#protocol/cluster/agent-api.ts';
import type { ClusterState, Metrics } from '#protocol/cluster/cluster-api.ts';
import { type CoordReport, formatHealth, listSilentCoords } from '#protocol/cluster/health.ts';
import { formatProblem, groupByCause, type Problem } from '#protocol/cluster/problems.ts';
import { ignoreFailure } from '#protocol/core/errors.ts';
import { formatDuration, formatMebibytes } from '#protocol/core/format.ts';
import type { ServiceSummary } from '#protocol/services/service-views.ts';
import { taskStates } from '#protocol/tasks/task-states.ts';
import {
  type AssessedStatus,
  describePendingFinalization,
  type MasterEntry,
  readHealth,
} from '../../core/cluster-status.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { type CommandDeps, setAction } from '../../core/run-command.ts';
import { listLendingColumns, listResourceColumns } from '../../format/agent-columns.ts';
import { createAgentFormatter, formatState } from '../../format/labels.ts';
import { sanitize } from '../../format/sanitize.ts';
import { formatNumber, formatPairs, formatPercent, formatTable } from '../../format/table.ts';
import { formatMessage, formatState as formatServiceState } from '../../services/format.ts';
import { defineHistory } from '../tasks/history.ts';
import { addAlertCommands } from './alerts.ts';
import { formatHosts } from './host.ts';
import { formatLogFailure, queryProcesses } from './process-query.ts';

/** Long enough for a leader election. */
const TIMEOUT_MS = 3_000;

const healthExitCodes = {
  healthy: exitCodes.ok,
  degraded: exitCodes.degraded,
  unavailable: exitCodes.failed,
};

export function addStatus(program: Command, deps: CommandDeps): void {
  const command = program
    .command('status')
    .description("show the cluster's health, problems, work and free resources")
    .option(
      '--servers',
      'also list the masters, coords and frameworks, as when the cluster is not healthy',
    )
    .addHelpText(
      'after',
      `
RAR is allocated ÷ total resources, and RU is used ÷ total. TSD is run time ÷ time from submission to end, followed by
the delay from submission to start. TSR is finished ÷ ended tasks. Cpus that are allocated and unused can be lent to
revocable tasks, which count in RU but not in RAR.

Exits with 0 if the cluster is healthy, 4 if it is degraded, 1 if it is unavailable, and 3 without a connection.
A host that is down or cannot start tasks degrades it, unless the host is drained, and so does a failing service.
Each problem is listed with its remedy. A warning, such as a failing schedule, or a muted problem does not change the exit code.

Examples:
  mesozoo status
  mesozoo status --json | jq .state.agents`,
    );
  defineHistory(command.command('history'), deps);
  addAlertCommands(command, deps);
  setAction(deps, command, async (context, options: { readonly servers?: boolean }) => {
    const reading = readHealth(context.connection, TIMEOUT_MS);
    // Only a process that cannot write its log answers this query. Usually none does, so the query
    // ends with `reading` and adds no wait of its own. Only the user `local` sends it, because NATS
    // would log an error for a user who may not.
    const failingLogs =
      context.connection.owner !== LOCAL_USER
        ? []
        : queryProcesses(context.connection, { onlyFailing: true }, reading).catch(ignoreFailure);
    const status = await reading;
    const nowMs = context.connection.ports.clock.wallMs();
    if (context.json) context.printJson(status);
    else context.print(`Health: ${formatHealth(status.health)}\n`);
    const { state, coords, coordsRespond, health } = status;
    if (state === undefined && coords.length === 0 && !coordsRespond)
      context.report(
        `mesozoo: no master or coord of the cluster "${context.connection.cluster}" responds`,
      );
    else for (const line of formatProblems(health.problems, nowMs)) context.report(sanitize(line));
    const pending = describePendingFinalization(status);
    if (pending !== undefined) context.report(`mesozoo: ${sanitize(pending)}`);
    for (const reply of (await failingLogs) ?? [])
      context.report(`mesozoo: ${sanitize(formatLogFailure(reply))}`);
    if (health.status === 'unavailable')
      // The user need not have access to a data directory.
      for (const text of await listFullDisks().catch(() => []))
        context.report(`mesozoo: on this host, ${sanitize(text)}`);
    const showsServers = options.servers || health.status !== 'healthy' || hasMixedVersions(status);
    if (!context.json) context.print(formatStatus(status, nowMs, context.coloured, showsServers));
    return healthExitCodes[health.status];
  });
}

/**
 * The cluster is unavailable. The cause may be a full disk, which a server that it has stopped
 * cannot report, so we look at this host's data directory ourselves.
 */
async function listFullDisks(): Promise<string[]> {
  const { resolveDataDirectory } = await import('#supervisor/config/options.ts');
  const { checkDisks } = await import('#supervisor/diagnostics/disk-checks.ts');
  const { SYSTEM_DATA_DIRECTORY } = await import('#supervisor/core/default-data.ts');
  const own = resolveDataDirectory({});
  const data = own.exists() ? own : resolveDataDirectory({ data: SYSTEM_DATA_DIRECTORY });
  const verdicts = await Array.fromAsync(data.exists() ? checkDisks(data) : []);
  return verdicts.filter(({ level }) => level === 'error').map(({ text }) => text);
}

/** Yields two lines for each cause. The first has the code and the object, which a mute names. */
function* formatProblems(problems: readonly Problem[], nowMs: number): Generator<string> {
  for (const problem of groupByCause(problems)) {
    const { severity, code, object, sinceMs, mutedUntilMs, affected } = problem;
    const age = sinceMs === undefined ? '' : `, for ${formatDuration(nowMs - sinceMs)}`;
    const mute = mutedUntilMs ? `, muted for another ${formatDuration(mutedUntilMs - nowMs)}` : '';
    const effects = affected.length === 0 ? '' : `; affected services: ${affected.join(', ')}`;
    yield `${severity}: ${code} ${object}${age}${mute}`;
    yield `  ${formatMessage(formatProblem(problem))}${effects}`;
  }
}

/**
 * `state` and `metrics` come from the leading master, and are undefined if none has answered in
 * time. `masters` is read from the tree, and is empty if no coord has answered that read.
 */
function formatStatus(
  status: AssessedStatus,
  nowMs: number,
  coloured: boolean,
  showsServers: boolean,
): string {
  const { state, metrics, masters, coords, services = [] } = status;
  const hosts = state?.hosts ?? [];
  const work = [
    state === undefined ? '' : formatTaskCounts(state, coloured),
    services.length === 0 ? '' : formatServiceCounts(services),
  ];
  const tables = [
    // The table of agents says everything about a single host that is up.
    (hosts.length > 1 || hosts.some(({ condition }) => condition !== 'up')) && formatHosts(hosts),
    state && formatAgents(state),
    metrics && formatMetrics(metrics),
    state && formatHeadline(state, nowMs),
    showsServers && masters.length > 0 && formatMasters(masters, state),
    showsServers && coords.length > 0 && formatCoords(coords),
    // One framework is the cluster's own.
    state && (showsServers || state.frameworks.length > 1) && formatFrameworks(state),
  ];
  return [work.join(''), ...tables.filter(Boolean)].join('\n');
}

function hasMixedVersions({ state, masters, coords }: AssessedStatus): boolean {
  const servers = [...masters, ...coords, ...(state?.agents ?? [])];
  return new Set(servers.map(({ version }) => version?.split('+')[0])).size > 1;
}

function formatHeadline(state: ClusterState, nowMs: number): string {
  const { masterId, since } = state.leader;
  return `Cluster ${state.cluster}: ${sanitize(masterId)} leads for ${formatDuration(nowMs - since)}\n`;
}

function formatMasters(masters: readonly MasterEntry[], state: ClusterState | undefined): string {
  return formatTable(
    [
      { title: 'MASTER', value: (master) => master.id },
      {
        title: 'ROLE',
        value: (master) =>
          (state === undefined ? master.isLeader : master.id === state.leader.masterId)
            ? 'leading'
            : 'standby',
      },
      { title: 'ADDRESS', value: (master) => `${master.hostname}:${master.port}` },
      { title: 'VERSION', value: (master) => master.version },
    ],
    masters,
  );
}

function formatCoords(coords: readonly CoordReport[]): string {
  const silent = listSilentCoords(coords).map((id) => ({ id, role: 'no answer' }));
  return formatTable<Partial<CoordReport>>(
    [
      { title: 'COORD', value: (coord) => coord.id },
      { title: 'ROLE', value: (coord) => coord.role },
      { title: 'BALLOT', align: 'right', value: (coord) => coord.ballot },
      { title: 'DECIDED', align: 'right', value: (coord) => coord.decidedUpTo },
      { title: 'ZXID', align: 'right', value: (coord) => coord.zxid },
      { title: 'VERSION', value: (coord) => coord.version },
    ],
    [...coords, ...silent].sort((a, b) => a.id - b.id),
  );
}

function formatAgents(state: ClusterState): string {
  return formatTable(
    [
      { title: 'AGENT', value: createAgentFormatter(state.agents) },
      { title: 'HOST', value: (agent) => agent.hostname },
      { title: 'STATE', value: deriveAgentState },
      ...listResourceColumns(state.agents),
      {
        title: 'USED',
        align: 'right',
        value: (agent) =>
          `${formatNumber(agent.used.cpus, 2)} cpus, ${formatMebibytes(agent.used.mem)}`,
      },
      ...listLendingColumns(state.agents),
      { title: 'TASKS', align: 'right', value: (agent) => agent.attempts },
      { title: 'VERSION', value: (agent) => agent.version },
      ...(state.agents.some(formatAgentReason)
        ? [{ title: 'REASON', value: formatAgentReason }]
        : []),
    ],
    [...state.agents].sort((a, b) => (a.agentId < b.agentId ? -1 : 1)),
  );
}

function formatFrameworks(state: ClusterState): string {
  return formatTable(
    [
      { title: 'FRAMEWORK', value: (framework) => framework.frameworkId },
      { title: 'NAME', value: (framework) => framework.name },
      { title: 'STATE', value: (framework) => framework.state },
      { title: 'CPUS', align: 'right', value: ({ allocated }) => formatNumber(allocated.cpus, 2) },
      { title: 'MEM', align: 'right', value: ({ allocated }) => formatMebibytes(allocated.mem) },
      { title: 'OFFERS', align: 'right', value: (framework) => framework.offers },
      { title: 'TASKS', align: 'right', value: (framework) => framework.tasks },
    ],
    [...state.frameworks].sort((a, b) => (a.frameworkId < b.frameworkId ? -1 : 1)),
  );
}

function formatTaskCounts(state: ClusterState, coloured: boolean): string {
  const counts = taskStates
    .filter((each) => (state.tasks[each] ?? 0) > 0)
    .map((each) => `${state.tasks[each]} ${formatState(each, coloured)}`);
  return `Tasks: ${counts.length === 0 ? 'none' : counts.join(', ')}\n`;
}

function formatServiceCounts(services: readonly ServiceSummary[]): string {
  const groups = Map.groupBy(services, ({ state }) => formatServiceState(state));
  const counts = Array.from(groups, ([state, { length }]) => `${length} ${state}`);
  return `Services: ${counts.join(', ')}\n`;
}

function formatMetrics(metrics: Metrics): string {
  const { resourceAllocationRatio: allocated, resourceUtilization: used } = metrics;
  const lent = metrics.resourceLentRatio?.cpus;
  const revocable = metrics.revocableUtilization?.cpus ?? 0;
  const gpus = typeof allocated.gpus === 'number' ? `, gpus ${formatPercent(allocated.gpus)}` : '';
  const delay = metrics.taskSchedulingDelay;
  const inSeconds = (value: number | null) => (value === null ? '-' : formatDuration(value * 1000));
  return formatPairs([
    [
      'RAR  resources allocated',
      `cpus ${formatPercent(allocated.cpus)}${lent ? ` (${formatPercent(lent)} lent)` : ''}, mem ${formatPercent(allocated.mem)}, disk ${formatPercent(allocated.disk)}${gpus}`,
    ],
    [
      'RU   resources used',
      `cpus ${formatPercent(used.cpus)}${lent ? ` (${formatPercent(revocable)} revocable)` : ''}, mem ${formatPercent(used.mem)}`,
    ],
    [
      'TSD  scheduling delay',
      `ratio ${delay.ratio === null ? '-' : formatNumber(delay.ratio, 2)}; time to start ${inSeconds(delay.secondsMean)} on average, ${inSeconds(delay.secondsP50)} median, ${inSeconds(delay.secondsP99)} p99`,
    ],
    ['TSR  task success rate', formatPercent(metrics.taskSuccessRate)],
  ]);
}
