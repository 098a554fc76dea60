/**
 * `mesozoo leave`: decommissions a host. The cluster does the work; the command starts it and
 * reports progress.
 */

import { setTimeout as pause } from 'node:timers/promises';
import { type Command, Option } from 'commander';
import type { HostView, HostVolumes } from '#protocol/cluster/host-api.ts';
import { formatVolumeList, formatVolumeName } from '#protocol/cluster/volume-usage.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { formatMebibytes, pluralize } from '#protocol/core/format.ts';
import { stopCluster } from '#supervisor/children/stop-cluster.ts';
import type { DataDirectory } from '#supervisor/config/data-directory.ts';
import { resolveDataDirectory } from '#supervisor/config/options.ts';
import type { HostStatus } from '#supervisor/hosts/join/api.ts';
import { JoinApiClient } from '#supervisor/hosts/join/client.ts';
import { assertNoOriginal } from '#supervisor/hosts/join/identity-claim.ts';
import { cleanUpAfterLeave } from '#supervisor/hosts/leave-cleanup.ts';
import { isAgentOnly, readEnrollment } from '#supervisor/hosts/model/enrollment.ts';
import { listAgents } from '../../core/agent-lookup.ts';
import type { Context } from '../../core/context.ts';
import { addClusterOptions, DATA_OPTION } from '../../core/options.ts';
import { printResult } from '../../core/print-result.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { sanitize } from '../../format/sanitize.ts';
import { clientContexts } from '../../up/client-contexts.ts';
import { createStdoutTerminal } from '../../up/commands.ts';
import { listHosts, PATIENTLY } from './host.ts';

const POLL_INTERVAL_MS = 300;
const ROTATION_NOTICE =
  'once the host is out, the cluster replaces its secrets, CAs and passwords: follow that with "mesozoo rotate --wait"';

interface LeaveOptions {
  readonly now?: true;
  readonly loseVolumes?: true;
  readonly cancel?: true;
  readonly rotate: boolean;
  readonly data?: string;
}

export function addLeave(program: Command, deps: CommandDeps): void {
  const leave = addClusterOptions(program.command('leave'))
    .description('remove a host from the cluster after its tasks have ended')
    .argument('[host]', 'host name, for operators (default: this host)')
    .option('--now', 'do not wait for running tasks; they are requeued')
    .option('--lose-volumes', "give up the data in the host's volumes; implies --now")
    .option('--no-rotate', "keep the cluster's secrets, although the named host had them")
    .addOption(
      new Option('--cancel', 'keep the named host after all').conflicts([
        'now',
        'loseVolumes',
        'rotate',
      ]),
    )
    .option(...DATA_OPTION)
    .addHelpText(
      'after',
      `
A host that has volumes works on until each is moved or deleted; this command lists them, with the commands for that.
Then the host is drained, and services move their instances to other hosts. When its tasks have ended, its coords leave
the quorum, its key is revoked, and it stops. Ctrl-C stops waiting, but the host still leaves, unless you use --cancel.

If the host had a coord or master, the cluster then replaces its secrets, its CAs and all passwords, as with
"mesozoo rotate".

Examples:
  mesozoo leave
  mesozoo leave gpu-1
  mesozoo leave gpu-1 --cancel
  mesozoo leave gpu-1 --now --lose-volumes`,
    );
  leave.action((name: string | undefined, options: LeaveOptions) =>
    name === undefined
      ? decommissionThisHost(resolveDataDirectory(options), options)
      : runWithCluster(deps, leave, (context) =>
          options.cancel ? keepHost(context, name) : decommissionHost(context, name, options),
        ),
  );
}

/** Authenticates with the host's certificate, which allows it to decommission only itself. */
async function decommissionThisHost(
  data: DataDirectory,
  { now, loseVolumes, cancel, rotate }: LeaveOptions,
): Promise<void> {
  if (cancel)
    throw new MesozooError('BAD_ARGUMENT', '--cancel needs a host name: run it as an operator');
  if (!rotate)
    throw new MesozooError(
      'BAD_ARGUMENT',
      '--no-rotate needs a host name: run it on a host that stays',
    );
  const terminal = createStdoutTerminal();
  const enrollment = readEnrollment(data);
  if (enrollment?.hasLeft) return terminal.line(`${enrollment.name} has left its cluster already.`);
  // A host has no enrollment until it joins a cluster or invites another host. The first host's
  // enrollment lists no servers until its registration is complete.
  if (enrollment === undefined || enrollment.servers.length === 0)
    throw new MesozooError(
      'NO_HOST',
      `${data.path} does not belong to a host of a multi-host cluster: use --data DIR, or specify the name of another host`,
    );
  const joinClient = new JoinApiClient(data, () => enrollment);
  // This machine may have been cloned from a member's disk. It then has that host's certificate,
  // and its request would remove the original. So we first ask whether the host runs elsewhere.
  await assertNoOriginal({ data, enrollment, reporter: terminal }, joinClient);
  const reportProgress = onlyChanges(terminal.progress);
  const reply = await joinClient.call('leave', { now: now === true, losesVolumes: loseVolumes });
  for (const line of describeVolumes(enrollment.name, reply, loseVolumes))
    terminal.line(sanitize(line));
  let status: HostStatus = reply;
  if (!isAgentOnly(enrollment)) terminal.progress(ROTATION_NOTICE);
  while (status.state === 'leaving') {
    await pause(POLL_INTERVAL_MS);
    try {
      const next = await joinClient.call('status', {});
      // A server that lags may not know of the leave yet.
      if (next.version >= status.version) status = next;
      if (status.state !== 'leaving') break;
      const { tasks } = await joinClient.call('agent', {});
      reportProgress(formatProgress({ problem: status.blockedReason, tasks }));
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      // NO_HOST means that the host was removed between the two requests, and the next status will
      // say `left`. Other errors are shown but do not end the wait: the cluster goes on removing
      // it.
      if (error.code !== 'NO_HOST') reportProgress(error.message);
    }
  }
  if (status.state === 'joined') throw createCancelledError(enrollment.name);
  await stopCluster(data, { ...terminal, line: () => undefined });
  await cleanUpAfterLeave(data, clientContexts);
  terminal.success('left', `${enrollment.name} is out of the cluster, and its key is revoked`);
}

async function decommissionHost(
  context: Context,
  name: string,
  { now, loseVolumes, rotate }: LeaveOptions,
): Promise<number> {
  const findHost = async (options = {}) =>
    (await listHosts(context, options)).hosts.find((each) => each.name === name);
  const { coords = [], masters = 0 } = (await findHost()) ?? {};
  const request = { name, now, rotate, ...(loseVolumes && { loseVolumes }) };
  const reply = await context.connection.call('host.leave', request);
  for (const line of describeVolumes(name, reply, loseVolumes)) context.report(sanitize(line));
  if (rotate && coords.length + masters > 0) context.report(ROTATION_NOTICE);
  const reportProgress = onlyChanges((text) => context.report(`${name}: ${text}`));
  for (;;) {
    await pause(POLL_INTERVAL_MS);
    const host = await findHost(PATIENTLY);
    if (host === undefined) break;
    if (host.state !== 'leaving') throw createCancelledError(name);
    reportProgress(formatProgress(host));
  }
  const text = `${name} has left, and its key is revoked\n`;
  return printResult(context, { name, hasLeft: true }, text);
}

/** Cancels a leave, and waits until the leading master has ended its drains. */
async function keepHost(context: Context, name: string): Promise<number> {
  const { connection } = context;
  await connection.call('host.leave', { name, cancel: true });
  const listDrained = async () =>
    (await listAgents(connection)).filter(({ host, drain }) => host === name && drain);
  let drained = await listDrained();
  while (drained.some(({ drain }) => drain!.isForLeave)) {
    await pause(POLL_INTERVAL_MS);
    const host = (await listHosts(context)).hosts.find((each) => each.name === name);
    if (host === undefined)
      throw new MesozooError('NO_HOST', `${name} has left after another request`);
    drained = await listDrained();
  }
  for (const { agentId } of drained)
    context.report(
      `an operator's drain of ${name} remains: to end it, run "mesozoo agent undrain ${agentId}"`,
    );
  return printResult(context, { name, hasLeft: false }, `${name} stays in the cluster\n`);
}

function createCancelledError(name: string): MesozooError {
  return new MesozooError(
    'BAD_REQUEST',
    `${name} stays, because an operator has cancelled its leave`,
  );
}

/** Lists the host's volumes, each with the commands that let the host go. */
function* describeVolumes(
  host: string,
  { volumes = [], targetHost = 'HOST' }: HostVolumes,
  areLost = false,
): Generator<string> {
  if (volumes.length === 0) return;
  if (areLost) {
    yield `${host} leaves with ${formatVolumeList(volumes.map(formatVolumeName))}; for a service that needs one, "mesozoo status" says how to restore it`;
    return;
  }
  yield `${host} stays, and keeps working, until each of its volumes is moved or given up:`;
  for (const volume of volumes) {
    const { id, qualifiedName: name = id, role, services = [], state, usedMiB } = volume;
    const size = usedMiB === undefined ? [] : [formatMebibytes(usedMiB)];
    const users = services.length > 0 ? [`used by ${services.join(', ')}`] : [];
    const facts = [...size, ...users, ...(state === 'away' ? ['its agent is away'] : [])];
    yield `  ${name}${facts.length > 0 ? ` (${facts.join('; ')})` : ''}`;
    // Only this host's instance has to stop, and the volume has no use on another host.
    if (volume.isPerAgent) {
      yield `    delete it: mesozoo agent drain ${volume.agentId}, and when its instance has stopped: mesozoo volume rm ${name}`;
      continue;
    }
    if (role === undefined) yield `    move it:   mesozoo volume move ${name} --to ${targetHost}`;
    const stops = services.map((service) => `mesozoo service stop ${service} && `);
    yield `    delete it: ${stops.join('')}mesozoo volume rm ${name}`;
  }
  yield `To give them all up, as for a host that is dead: mesozoo leave ${host} --now --lose-volumes`;
  yield `To keep the host: mesozoo leave ${host} --cancel`;
}

function formatProgress({
  tasks,
  problem,
}: Pick<HostView, 'tasks' | 'problem'>): string | undefined {
  if (problem !== undefined || tasks === 0) return problem;
  return `waiting for ${pluralize(tasks, 'task')} to end (--now does not wait; for services, see mesozoo service status)`;
}

function onlyChanges(reportProgress: (text: string) => void): (text: string | undefined) => void {
  let lastText: string | undefined;
  return (text) => {
    if (text !== undefined && text !== lastText) reportProgress(text);
    lastText = text;
  };
}
