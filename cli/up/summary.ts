/**
 * Prints the summary that follows a successful `mesozoo up`: the cluster's addresses and the
 * commands to try next.
 */
import type { Cluster } from '../../supervisor/cluster/cluster.ts';
import type { DataDirectory } from '../../supervisor/config/data-directory.ts';
import { formatAddressLines, LOOPBACK } from '../../supervisor/config/member-ports.ts';
import { resolveDataDirectory, type UpOptions } from '../../supervisor/config/options.ts';
import { DEFAULT_DATA_DIRECTORY, formatPath, getCommandName } from '../../supervisor/core/paths.ts';
import type { ReadyCluster } from '../../supervisor/supervisor.ts';
import { formatWebUiUrl } from '../format/web-ui-url.ts';
import type { CommandLocation } from './command-link.ts';
import type { Terminal } from './terminal.ts';

export interface SummaryDeps {
  readonly terminal: Terminal;
  readonly options: UpOptions;
  readonly data: DataDirectory;
  /** Undefined if no attempt was made to link the command onto the PATH. */
  readonly command: CommandLocation | undefined;
}

export function printSummary(deps: SummaryDeps, ready: ReadyCluster): void {
  deps.terminal.line();
  if (ready.joinedAs !== undefined) printJoinedSummary(deps, ready.joinedAs);
  else {
    printAddresses(deps, ready);
    printNextSteps(deps, ready.cluster);
  }
}

function printAddresses(deps: SummaryDeps, { cluster, logins }: ReadyCluster): void {
  const { terminal, data, command } = deps;
  const name = command?.name ?? getCommandName();
  const needsLogin = logins?.anonymousDisabledReason !== undefined;
  // The link contains the login only on a terminal: a service's output goes to a journal that other
  // users can read.
  const login = needsLogin && process.stdout.isTTY ? logins.local : undefined;
  const linkHint =
    needsLogin && login === undefined ? `   (run "${name} ui" for a link that logs you in)` : '';
  const port = cluster.httpPorts.masters[0];
  if (port !== undefined)
    terminal.line(
      `Web UI: ${terminal.bold(formatWebUiUrl(`localhost:${port}`, login))}${linkHint}\n`,
    );
  const natsHint = needsLogin
    ? `run "${name} whoami --credentials" for a login`
    : 'no credentials needed; try a request to mz.task.submit';
  terminal.line(`NATS clients: ${cluster.natsUrl}   (${natsHint})`);
  for (const line of [
    ...formatAddressLines(cluster.memberPorts, cluster.memberHosts),
    formatMesosLine(cluster),
    ...formatMetricsLines('masters', cluster.httpPorts.masters),
    ...formatMetricsLines('agents', cluster.httpPorts.agents),
  ])
    terminal.line(line);
  if (logins !== undefined) terminal.line(`Access: ${logins.summary}`);
  terminal.line(`Logs: ${formatPath(data.resolve('logs'))}/`);
  if (command !== undefined) terminal.line(`Command: ${command.hint}`);
  if (command?.slurmHint !== undefined) terminal.line(`Slurm commands: ${command.slurmHint}`);
}

function printNextSteps({ terminal, options, data, command }: SummaryDeps, cluster: Cluster): void {
  const name = command?.name ?? getCommandName();
  const natsOption =
    options.portOffset === 0 && options.nats === undefined ? '' : ` --nats ${cluster.natsUrl}`;
  terminal.line();
  terminal.line('Try next, in another terminal:');
  for (const [subcommand, args] of [
    // The single quotes make the task's shell expand the variables, not the user's.
    ['submit', ` -- 'echo "hello from $(hostname), in $PWD"'`],
    ['status', ''],
    ['zk ls', ' /mesozoo'],
  ])
    terminal.line(`  ${terminal.bold(`${name} ${subcommand}${natsOption}${args}`)}`);
  terminal.line();
  const dataOption =
    options.data === DEFAULT_DATA_DIRECTORY ? '' : ` --data ${formatPath(data.path)}`;
  const stop = options.detach ? `Run "${name} down${dataOption}"` : 'Press Ctrl-C';
  terminal.line(terminal.dim(`${stop} to stop the cluster. Its data is kept.`));
}

function printJoinedSummary(
  { terminal, data, command }: SummaryDeps,
  { name, isAgentOnly }: NonNullable<ReadyCluster['joinedAs']>,
): void {
  const dataOption =
    data.path === resolveDataDirectory({}).path ? '' : ` --data ${formatPath(data.path)}`;
  terminal.line(`This host has joined as ${terminal.bold(name)} and is ready to run tasks.`);
  terminal.line(`Logs: ${formatPath(data.resolve('logs'))}/`);
  if (command !== undefined) terminal.line(`Command: ${command.hint}`);
  if (isAgentOnly)
    terminal.line('To run commands here, log in: eval "$(ssh FIRST-HOST mesozoo whoami --env)"');
  terminal.line(
    terminal.dim(
      `"mesozoo down${dataOption}" stops this host, "up" restarts it, and "leave" removes it from the cluster.`,
    ),
  );
}

function formatMesosLine({ httpPorts, memberPorts }: Cluster): string {
  const [first, ...others] = httpPorts.masters;
  const coords = memberPorts.map(({ client }) => `${LOOPBACK}:${client}`).join(',');
  return `Mesos clients: http://${LOOPBACK}:${first}${formatOtherPorts(others)}, or zk://${coords}/mesos`;
}

function formatMetricsLines(kind: string, [first, ...others]: readonly number[]): string[] {
  if (first === undefined) return [];
  return [
    `Prometheus metrics of ${kind}: http://${LOOPBACK}:${first}/metrics${formatOtherPorts(others)}`,
  ];
}

function formatOtherPorts(ports: readonly number[]): string {
  return ports.length === 0 ? '' : ` (and ${ports.join(', ')})`;
}
