/**
 * Prints the summary that follows a successful `mesozoo up`: the cluster's addresses and the
 * commands to try next.
 */

import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Login } from '#protocol/auth/logins.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { quoteShellWordIfNeeded } from '#protocol/core/shell-quote.ts';
import type { Cluster } from '#supervisor/cluster/cluster.ts';
import type { DataDirectory } from '#supervisor/config/data-directory.ts';
import { readExternalNats } from '#supervisor/config/external-nats.ts';
import { getHttpPort } from '#supervisor/config/http-ports.ts';
import { formatAddressLines, LOOPBACK } from '#supervisor/config/member-ports.ts';
import type { UpOptions } from '#supervisor/config/options.ts';
import { findDefaultData } from '#supervisor/core/default-data.ts';
import { EXTERNAL_NATS_FILE, formatPath, getCommandName } from '#supervisor/core/paths.ts';
import { describeClosedSandboxes } from '#supervisor/diagnostics/settings-checks.ts';
import type { Role } from '#supervisor/hosts/model/role.ts';
import { formatWebUiUrl, loginFiles, readLocalLogin } from '#supervisor/logins/login-files.ts';
import type { StartPlan } from '#supervisor/start/plan.ts';
import type { ReadyCluster } from '#supervisor/supervisor.ts';
import { SLURM_PATH_HINT } from '../slurm/links.ts';
import type { CommandLocation } from './command-link.ts';
import type { Terminal } from './terminal.ts';

export interface SummaryDeps {
  readonly terminal: Terminal;
  readonly options: UpOptions;
  readonly data: DataDirectory;
  /** Undefined if no attempt was made to link the command onto the PATH. */
  readonly command: CommandLocation | undefined;
}

export function printSummary(deps: SummaryDeps, plan: StartPlan, ready: ReadyCluster): void {
  warnOfClosedSandboxes(deps);
  deps.terminal.line();
  if (plan.joinedAs !== undefined) printJoinedSummary(deps, plan.joinedAs, plan.role);
  else {
    printAddresses(deps, ready);
    printNextSteps(deps, ready.cluster);
  }
}

/** Prints the logins of a cluster that a systemd unit has started, whose summary is in the journal. */
export function printUnitLogins(deps: SummaryDeps): void {
  const { terminal, options, data } = deps;
  printCommands(terminal, deps.command);
  warnOfClosedSandboxes(deps);
  const [login, { natsUrl }] = [readLocalLogin(data), data.readProcesses()];
  // An agent-only host has no login file. The supervisor records the URL only once its cluster has
  // started.
  if (login === undefined || natsUrl === undefined) return;
  terminal.line();
  if (options.masters > 0)
    printWebUiLink(deps, getHttpPort('master', 1, options.portOffset), login);
  if (options.nats === undefined) printNatsLogin(deps, natsUrl);
  else terminal.line(`Try: mesozoo status${formatConnectionOptions(data, options, natsUrl)}`);
}

function warnOfClosedSandboxes({ terminal, options, data }: SummaryDeps): void {
  const problem = options.agents > 0 && describeClosedSandboxes(data);
  if (problem) terminal.line(`warning: ${problem}`);
}

/** Output that is not a terminal may be a log, so it gets the link to a file that has the login. */
function printWebUiLink(
  { terminal, options, data, command }: SummaryDeps,
  port: number,
  login: Login | undefined,
): void {
  const host = `localhost:${port}`;
  const line = `Web UI: ${terminal.bold(formatWebUiUrl(host, login))}`;
  const page = terminal.bold(pathToFileURL(data.resolve(loginFiles.webUi)).href);
  const otherLink = `; "${command?.name ?? getCommandName()} ui" prints a link for any browser`;
  const hint = `logs you in at ${formatWebUiUrl(host)}${options.nats === undefined ? otherLink : ''}`;
  if (login === undefined) terminal.line(line);
  else terminal.secretLine(`Web UI: ${page}   (${hint})`, line);
}

function printNatsLogin({ terminal, data }: SummaryDeps, natsUrl: string): void {
  const file = quoteShellWordIfNeeded(data.resolve(loginFiles.password));
  terminal.line('To log a NATS client in:');
  terminal.line(
    `  export NATS_URL=${natsUrl} NATS_USER=${LOCAL_USER} NATS_PASSWORD="$(cat ${file})"`,
  );
}

function printAddresses(deps: SummaryDeps, { cluster, logins }: ReadyCluster): void {
  const { terminal, options, data, command } = deps;
  // `logins` is undefined on an external NATS server, whose logins the supervisor does not manage.
  const isAnonymous = logins !== undefined && logins.anonymousDisabledReason === undefined;
  const port = cluster.httpPorts.masters[0];
  if (port !== undefined)
    printWebUiLink(deps, port, isAnonymous ? undefined : readLocalLogin(data));
  terminal.line();
  terminal.line(`NATS clients: ${cluster.natsUrl}`);
  if (logins !== undefined) printNatsLogin(deps, cluster.natsUrl);
  // On an existing NATS, the other protocols' addresses would hide the two that its users need.
  if (options.nats === undefined || options.zooCfg !== undefined)
    for (const line of [...listZooKeeperLines(cluster, options), formatMesosLine(cluster)])
      terminal.line(line);
  if (logins !== undefined) terminal.line(`Access: ${logins.summary}`);
  if (logins !== undefined && !isAnonymous)
    terminal.line(`ZooKeeper access: ${describeZooKeeperAccess(options)}`);
  terminal.line(`Logs: ${formatPath(data.resolve('logs'))}/`);
  printCommands(terminal, command);
}

function describeZooKeeperAccess({ zookeeperLogin, zookeeperAccounts }: UpOptions): string {
  if (zookeeperLogin === 'required') return 'every client needs a login';
  if (zookeeperLogin === 'optional')
    return 'open to every account without a login, because of --zookeeper-login optional';
  const accounts = ['root', ...(zookeeperAccounts?.split(',') ?? [])].join(', ');
  return `a login is required, except from ${accounts} and the cluster's account on this host`;
}

function printCommands(terminal: Terminal, command: CommandLocation | undefined): void {
  if (command === undefined) return;
  terminal.line(`Command: ${command.hint}`);
  terminal.line(`Slurm commands: ${command.slurmHint ?? SLURM_PATH_HINT}`);
}

function printNextSteps({ terminal, options, data, command }: SummaryDeps, cluster: Cluster): void {
  const name = command?.name ?? getCommandName();
  const natsOption = formatConnectionOptions(data, options, cluster.natsUrl);
  terminal.line();
  terminal.line('Try next, in another terminal:');
  for (const [subcommand, args] of [
    // The single quotes make the task's shell expand the variables, not the user's.
    ['submit', ` -- 'echo "hello from $(hostname), in $PWD"'`],
    ['status', ''],
  ])
    terminal.line(`  ${terminal.bold(`${name} ${subcommand}${natsOption}${args}`)}`);
  const tutorial = join(import.meta.dirname, '../../docs/tutorials/workflow.md');
  terminal.line(`Then deploy a function and a workflow, in ten minutes: ${formatPath(tutorial)}`);
  terminal.line();
  const dataOption = data.path === findDefaultData() ? '' : ` --data ${formatPath(data.path)}`;
  const stop = options.detach ? `Run "${name} down${dataOption}"` : 'Press Ctrl-C';
  terminal.line(terminal.dim(`${stop} to stop the cluster. Its data is kept.`));
}

function formatConnectionOptions(data: DataDirectory, options: UpOptions, url: string): string {
  const client = readExternalNats(data, options.nats)?.client;
  if (client?.credentials || client?.tls)
    return ` --config ${quoteShellWordIfNeeded(data.resolve(EXTERNAL_NATS_FILE))} --context client`;
  return options.portOffset === 0 && options.nats === undefined ? '' : ` --nats ${url}`;
}

function printJoinedSummary(
  { terminal, data, command }: SummaryDeps,
  name: string,
  role: Role,
): void {
  const dataOption = data.path === findDefaultData() ? '' : ` --data ${formatPath(data.path)}`;
  terminal.line(`This host has joined as ${terminal.bold(name)} and is ready to run tasks.`);
  terminal.line(`Logs: ${formatPath(data.resolve('logs'))}/`);
  printCommands(terminal, command);
  if (role.kind === 'agentOnly')
    terminal.line('Logins: "mesozoo whoami" tells each account its user, or how to log in here.');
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

/** A zoo.cfg may have moved the other ports too. */
function listZooKeeperLines(
  { memberPorts, memberHosts }: Cluster,
  { zooCfg }: UpOptions,
): string[] {
  const lines = formatAddressLines(memberPorts, memberHosts);
  return lines.filter((line) => zooCfg !== undefined || line.startsWith('ZooKeeper clients'));
}

function formatOtherPorts(ports: readonly number[]): string {
  return ports.length === 0 ? '' : ` (and ${ports.join(', ')})`;
}
