/** What `mesozoo doctor` prints and `mesozoo debug` saves: the checks of this host and its cluster. */

import { hostname } from 'node:os';
import type { Command } from 'commander';
import { formatHealth } from '#protocol/cluster/health.ts';
import { formatProblem, isMuted } from '#protocol/cluster/problems.ts';
import { ignoreFailure, MesozooError } from '#protocol/core/errors.ts';
import { MEMBERSHIP_FILE, readMembership } from '#runtime/auth/membership.ts';
import { findMembership } from '#runtime/nats/user-connection.ts';
import { version } from '#runtime/process/version.ts';
import { findChildren } from '#supervisor/children/orphans.ts';
import type { DataDirectory } from '#supervisor/config/data-directory.ts';
import { readClientAddress } from '#supervisor/config/external-nats.ts';
import { parseUpOptions, resolveDataDirectory } from '#supervisor/config/options.ts';
import { checkAgent } from '#supervisor/diagnostics/agent-check.ts';
import {
  collectFindings,
  error,
  type Finding,
  ok,
  type Verdicts,
  warning,
} from '#supervisor/diagnostics/finding.ts';
import { checkHost } from '#supervisor/diagnostics/host-checks.ts';
import { admitsServers, checkExternalNats } from '#supervisor/diagnostics/nats-checks.ts';
import {
  type AssessedStatus,
  describePendingFinalization,
  readHealth,
} from '../../core/cluster-status.ts';
import { isImplicitSource } from '../../core/config/address.ts';
import type { Platform } from '../../core/context.ts';
import { addClusterOptions, DATA_OPTION, resolveClusterOptions } from '../../core/options.ts';
import { formatLogFailure, type ProcessReply, queryProcesses } from '../cluster/process-query.ts';

/** Long enough for a leader election on a busy host. */
const TIMEOUT_MS = 10_000;
/**
 * A local login comes from the supervisor, which may be alive and not answer: it is being upgraded,
 * is suspended, or is stuck. By default a login waits five minutes for it. We give up much sooner,
 * and report the silence as a finding.
 */
const LOGIN_TIMEOUT_MS = 15_000;
const REFUSALS: readonly string[] = ['AUTH_FAILED', 'NOT_ALLOWED'];

export interface ClusterReport extends AssessedStatus {
  /** Undefined if the user may not query them. */
  readonly processes: readonly ProcessReply[] | undefined;
}

export function addDiagnosisOptions(command: Command): Command {
  return addClusterOptions(
    command
      .option(...DATA_OPTION)
      .option(
        '--port-offset <n>',
        'check the ports of a stopped cluster with this offset (default: the saved one)',
      ),
  );
}

/** `report` is undefined if the cluster is unreachable. Rejects only for an invalid option. */
export async function diagnose(
  command: Command,
  platform: Platform,
): Promise<{ data: DataDirectory; findings: Finding[]; report: ClusterReport | undefined }> {
  const data = resolveDataDirectory(command.opts());
  const given = command.opts().portOffset;
  const portOffset = given === undefined ? given : parseUpOptions({ portOffset: given }).portOffset;
  const { address, source } = await resolveClusterOptions(command, platform.env);
  const named = isImplicitSource(source) ? undefined : address;
  // This checks a server that the user has named, or that of `up --nats`, but not our own.
  const nats = await collectFindings({ nats: checkExternalNats(data, named) });
  // A membership exists on an agent-only host: one that has joined without a coord or master.
  const membership =
    named === undefined && data.exists()
      ? readMembership(data.resolve(MEMBERSHIP_FILE))
      : await findMembership(address);
  let report: ClusterReport | undefined;
  let isRefused = false;
  async function* connectAndCheck(): Verdicts {
    if (membership !== undefined) {
      yield* checkAgent(data, membership);
      // The other checks need an operator's login, which an agent-only host never issues. They run
      // only if the user has brought credentials.
      if (address.credentials === undefined) return;
    }
    let target = address;
    if (isImplicitSource(source) && data.exists()) {
      // The user has named no cluster, so we check the one in the data directory, at the address
      // that it has recorded. If it is stopped, we check none: another cluster may have the default
      // address, and its health would pass for ours.
      const { natsUrl } = data.readProcesses();
      if (natsUrl === undefined || findChildren(data).length === 0) return;
      target = { ...readClientAddress(data, natsUrl), cluster: address.cluster };
    }
    const connection = await platform
      .connect(target, undefined, { loginTimeoutMs: LOGIN_TIMEOUT_MS })
      .catch((cause: unknown) => {
        isRefused = cause instanceof MesozooError && REFUSALS.includes(cause.code);
        throw cause;
      });
    try {
      const [status, processes] = await Promise.all([
        readHealth(connection, TIMEOUT_MS),
        queryProcesses(connection, {}).catch(ignoreFailure),
      ]);
      // `doctor` may run before the first `up`, to test an external NATS server. If that server
      // admits our servers and there is no data yet, silence is no failure.
      const isSilent = status.coords.length === 0 && !status.state && !processes?.length;
      if (isSilent && !data.exists() && admitsServers(nats))
        return yield warning('no cluster answers on this NATS: start one with "mesozoo up"');
      report = { ...status, processes };
      yield* checkCluster(report);
      yield* checkAgentLimits(report, data.exists() ? hostname() : undefined);
    } finally {
      await connection.close();
    }
  }
  const hasExternalNats = nats.some(({ level }) => level === 'ok');
  const cluster = await collectFindings({ cluster: connectAndCheck() });
  const hasListedDisks = report?.state?.problems.some(({ code }) => code === 'DISK_FILLING');
  // Another account than the supervisor's sees no data directory, and would find the ports of the
  // running cluster taken. On an agent-only host, we skip all checks of the host for it.
  const asksAboutPorts = portOffset !== undefined || command.opts().data !== undefined;
  const isClient = (report !== undefined || isRefused) && !data.exists() && !asksAboutPorts;
  const host =
    membership && !data.exists()
      ? []
      : await checkHost(data, portOffset, hasExternalNats, hasListedDisks);
  const ofHost = host.filter(({ check }) => !(isClient && check === 'ports'));
  return { data, findings: [...ofHost, ...nats, ...cluster], report };
}

/** Leaves out `checkedHost`, for which the check `cgroups` has the remedy. */
function* checkAgentLimits({ state }: ClusterReport, checkedHost: string | undefined) {
  const lacking = (state?.agents ?? []).filter(({ attributes }) =>
    ['mem', 'cpus', 'processes'].some((name) => attributes[`limits.${name}`] === 'no'),
  );
  const hosts = new Set(
    lacking.filter((one) => (one.alias ?? one.hostname) !== checkedHost).map((one) => one.hostname),
  );
  if (hosts.size > 0)
    yield warning(
      `limits of tasks are not enforced on ${[...hosts].join(', ')}: run "mesozoo doctor" there, or see "isolation" in the agent's log`,
    );
}

export function* checkCluster({ health, masters, coords, state, processes }: ClusterReport) {
  if (health.status === 'healthy') yield ok(formatHealth(health));
  for (const problem of health.problems) {
    const text = `${isMuted(problem) ? 'muted: ' : ''}${formatProblem(problem)}`;
    yield (problem.status === 'unavailable' ? error : warning)(text);
  }
  const members = [...masters, ...coords, ...(state?.agents ?? [])];
  const others = new Set(members.map((each) => each.version ?? 'an unknown version'));
  others.delete(version);
  if (others.size > 0)
    yield warning(
      `this command is version ${version}, but processes run ${[...others].join(', ')}: see "mesozoo status", and restart the outdated ones`,
    );
  const unprotected = (state?.agents ?? []).filter(
    ({ total, attributes }) => total.gpus > 0 && attributes['limits.devices'] === 'no',
  );
  const hosts = new Set(unprotected.map(({ hostname }) => hostname));
  if (hosts.size > 0)
    yield warning(
      `a task can open the GPUs of other tasks on ${[...hosts].join(', ')}: the agent needs root, and nvidia-smi to find the devices; see "isolation" in its log`,
    );
  const pending = describePendingFinalization({ masters, coords, state });
  if (pending !== undefined) yield warning(pending);
  if (processes === undefined)
    yield warning('logs were not checked: run this command as the account that runs the cluster');
  for (const reply of processes ?? []) {
    const { process, writeError, droppedLines } = reply;
    if (writeError !== undefined) yield error(formatLogFailure(reply));
    else if (droppedLines > 0)
      yield warning(`the log of ${process} works again (lines dropped: ${droppedLines})`);
  }
}
