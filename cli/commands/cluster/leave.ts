/**
 * `mesozoo leave`: decommissions a host. The cluster does the work; the command starts it and
 * reports progress.
 */

import { setTimeout as pause } from 'node:timers/promises';
import type { Command } from 'commander';
import type { HostView } from '#protocol/cluster/host-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { stopCluster } from '#supervisor/children/stop-cluster.ts';
import type { DataDirectory } from '#supervisor/config/data-directory.ts';
import { resolveDataDirectory } from '#supervisor/config/options.ts';
import { JoinApiClient } from '#supervisor/hosts/join/client.ts';
import { assertNoOriginal } from '#supervisor/hosts/join/identity-claim.ts';
import { cleanUpAfterLeave } from '#supervisor/hosts/leave-cleanup.ts';
import { isAgentOnly, readEnrollment } from '#supervisor/hosts/model/enrollment.ts';
import type { Context } from '../../core/context.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { addClusterOptions, DATA_OPTION } from '../../core/options.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { clientContexts } from '../../up/client-contexts.ts';
import { createStdoutTerminal } from '../../up/commands.ts';
import { listHosts, PATIENTLY } from './host.ts';

const POLL_INTERVAL_MS = 300;
const ROTATION_NOTICE =
  'once the host is out, the cluster replaces its secrets, CAs and passwords: follow that with "mesozoo rotate --wait"';

export function addLeave(program: Command, deps: CommandDeps): void {
  const leave = addClusterOptions(
    program
      .command('leave')
      .description('remove a host from the cluster after its tasks have ended'),
  )
    .argument('[host]', 'host name, for operators (default: this host)')
    .option('--now', 'do not wait for running tasks; they are requeued')
    .option('--no-rotate', "keep the cluster's secrets, although the named host had them")
    .option(...DATA_OPTION)
    .addHelpText(
      'after',
      `
The host is drained. When its tasks have ended, its coords leave the quorum, its key is revoked, and it stops. Output
and volumes on the host are then unreachable. Ctrl-C stops waiting, but the host still leaves.

If the host had a coord or master, the cluster then replaces its secrets, its CAs and all passwords, as with
"mesozoo rotate".

Services move their instances to other hosts first. An instance that has a volume, or fits nowhere else, keeps the
host from leaving; "mesozoo service status" names it.

Examples:
  mesozoo leave
  mesozoo leave gpu-1
  mesozoo leave gpu-1 --now`,
    );
  leave.action(
    (name: string | undefined, options: { now?: boolean; data?: string; rotate: boolean }) =>
      name === undefined
        ? decommissionThisHost(resolveDataDirectory(options), options.now === true, options.rotate)
        : runWithCluster(deps, leave, (context) =>
            decommissionHost(context, name, options.now === true, options.rotate),
          ),
  );
}

/** Authenticates with the host's certificate, which allows it to decommission only itself. */
async function decommissionThisHost(
  data: DataDirectory,
  now: boolean,
  rotate: boolean,
): Promise<void> {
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
  let status = await joinClient.call('leave', { now });
  if (!isAgentOnly(enrollment)) terminal.progress(ROTATION_NOTICE);
  while (status.state !== 'left') {
    await pause(POLL_INTERVAL_MS);
    try {
      status = await joinClient.call('status', {});
      if (status.state === 'left') break;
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
  await stopCluster(data, { ...terminal, line: () => undefined });
  await cleanUpAfterLeave(data, clientContexts);
  terminal.success('left', `${enrollment.name} is out of the cluster, and its key is revoked`);
}

async function decommissionHost(
  context: Context,
  name: string,
  now: boolean,
  rotate: boolean,
): Promise<number> {
  const { connection } = context;
  const findHost = async (options = {}) =>
    (await listHosts(context, options)).hosts.find((each) => each.name === name);
  const { coords = [], masters = 0 } = (await findHost()) ?? {};
  await connection.call('host.leave', { name, now, rotate });
  if (rotate && coords.length + masters > 0) context.report(ROTATION_NOTICE);
  const reportProgress = onlyChanges((text) => context.report(`${name}: ${text}`));
  for (;;) {
    await pause(POLL_INTERVAL_MS);
    const host = await findHost(PATIENTLY);
    if (host?.state !== 'leaving') break;
    reportProgress(formatProgress(host));
  }
  if (context.json) context.printJson({ name, hasLeft: true });
  else context.print(`${name} has left, and its key is revoked\n`);
  return exitCodes.ok;
}

function formatProgress({
  tasks,
  problem,
}: Pick<HostView, 'tasks' | 'problem'>): string | undefined {
  if (problem !== undefined || tasks === 0) return problem;
  return `waiting for ${tasks} ${tasks === 1 ? 'task' : 'tasks'} to end (--now does not wait; for services, see mesozoo service status)`;
}

function onlyChanges(reportProgress: (text: string) => void): (text: string | undefined) => void {
  let lastText: string | undefined;
  return (text) => {
    if (text !== undefined && text !== lastText) reportProgress(text);
    lastText = text;
  };
}
