/**
 * Tasks outlive their agent. This module requeues the tasks of agents that are no longer running, and
 * reports tasks that a stop has ended.
 */

import { spawn } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import { pluralize } from '#protocol/core/format.ts';
import { formatForcedKill } from '#protocol/services/stop-policy.ts';
import { readShutdownReport } from '#runtime/agent/host/shutdown-report.ts';
import { spawnWithLog } from '#runtime/basics/log-file.ts';
import { stopProxy } from '#runtime/proxy/control.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import { buildKeyringEnv } from '../config/keyring.ts';
import type { Reporter } from '../core/reporter.ts';
import { readAgentOnlyEnv } from '../hosts/model/enrollment.ts';
import { getCleanupReports, receiveCleanupReports } from './cleanup-reports.ts';
import { awaitExit } from './instance-shutdown.ts';
import { buildServerCommand } from './server-command.ts';

const CLEANUP_MS = 30_000;
/** An address where nothing listens, for a cleanup agent that runs while the cluster is down. */
const NO_NATS = 'nats://127.0.0.1:1';

/**
 * Lists the agents (`agent-1`, …) that have ever run from this directory, without the first
 * `skipCount`.
 */
export function listAgents(data: DataDirectory, skipCount = 0): readonly string[] {
  const names = existsSync(data.path) ? readdirSync(data.path) : [];
  return names.filter((name) => parseAgentNumber(name) > skipCount);
}

function parseAgentNumber(name: string): number {
  return Number(/^agent-(\d+)$/.exec(name)?.[1]);
}

/**
 * Runs `--recover cleanup` for each of the agents that may have left tasks; the agents must not be
 * running. If `env` has MESOZOO_NATS, the masters are notified immediately. Returns whether any
 * agent needed a cleanup.
 */
export async function cleanUpTasks(
  data: DataDirectory,
  agents: readonly string[],
  env: Readonly<Record<string, string>> = {},
): Promise<boolean> {
  // The agents may have run again since an earlier cleanup.
  for (const name of agents) getCleanupReports(data).delete(name);
  const unclean = agents.filter((name) => mayHaveTasks(data, name));
  // A failed cleanup leaves no stop record, which `reportStopped` reports.
  await Promise.allSettled(unclean.map((name) => runCleanupAgent(data, name, unclean.length, env)));
  return unclean.length > 0;
}

/**
 * Requeues the tasks of agents from a previous start with more than `count` agents, since no agent
 * would recover them.
 */
export async function cleanUpRetiredAgents(
  reporter: Reporter,
  data: DataDirectory,
  count: number,
): Promise<void> {
  const retired = listAgents(data, count);
  if (retired.length === 0) return;
  // The services' proxy outlives its agents, and with no agent left, nothing would use or stop it.
  if (count === 0) await stopProxy(data.resolve('proxy'));
  const neededCount = Math.max(...retired.map(parseAgentNumber));
  reporter.line(
    `    not started: ${retired.join(', ')}; use --agents ${neededCount} to reach their output and volumes`,
  );
  const sinceMs = Date.now();
  if (await cleanUpTasks(data, retired)) reportStoppedTasks(reporter, data, retired, sinceMs);
  for (const name of retired)
    if (mayHaveTasks(data, name)) reporter.warn(formatRemainingTasks(data, name));
}

/** Reports how many tasks these agents have stopped since the wall-clock time `sinceMs`. */
export function reportStoppedTasks(
  reporter: Reporter,
  data: DataDirectory,
  agents: readonly string[],
  sinceMs: number,
): void {
  let stoppedCount = 0;
  for (const name of agents) {
    const stopRecord = readReport(data, name);
    if (stopRecord !== undefined && stopRecord.atMs >= sinceMs) stoppedCount += stopRecord.ended;
  }
  reporter.line(`    ${pluralize(stoppedCount, 'running task was', 'running tasks were')} stopped`);
  if (stoppedCount > 0)
    reporter.line(
      '    tasks without --no-requeue start again, on another host or after the next start; "mesozoo kill TASK" cancels one',
    );
}

/**
 * Reports the end of a stop, and names each instance that has needed SIGKILL since `sinceMs`. It has
 * failed if any of `agents` has tasks left.
 */
export function reportStopped(
  reporter: Reporter,
  data: DataDirectory,
  agents: readonly string[],
  sinceMs: number,
  shownPath: string,
): void {
  const killed = agents.flatMap((name) => {
    const report = readReport(data, name);
    return report !== undefined && report.atMs >= sinceMs ? (report.killed ?? []) : [];
  });
  killed.sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }));
  for (const { name, graceSeconds } of killed)
    reporter.warn(`${name} was ${formatForcedKill(graceSeconds)}`);
  const remaining = agents.filter((name) => mayHaveTasks(data, name));
  for (const name of remaining) reporter.error(formatRemainingTasks(data, name));
  if (remaining.length > 0) return;
  const names = killed.map(({ name }) => name).join(', ');
  reporter.success(
    'stopped',
    killed.length === 0
      ? `data is kept in ${shownPath}`
      : `${names} may have lost unsaved data; everything else is kept in ${shownPath}`,
  );
}

function formatRemainingTasks(data: DataDirectory, name: string): string {
  return `tasks of ${name} may still be running: remove the cause that ${data.logPath(name)} names, and run "mesozoo down" again`;
}

/**
 * An agent that stops in order reports how many tasks it has left running. After a crash there is
 * no report, and any sandbox may belong to a running task.
 */
export function mayHaveTasks(data: DataDirectory, name: string): boolean {
  const sandboxes = `${data.resolve(name)}/sandboxes`;
  if (readReport(data, name)?.running === 0 || !existsSync(sandboxes)) return false;
  return readdirSync(sandboxes).some((sandbox) => !sandbox.startsWith('.'));
}

function readReport(data: DataDirectory, name: string) {
  return getCleanupReports(data).get(name)?.report ?? readShutdownReport(data.resolve(name));
}

function buildSharedEnv(data: DataDirectory) {
  const { agent, system } = data.loadSecrets();
  return {
    ...buildKeyringEnv(data),
    MESOZOO_NATS: NO_NATS,
    MESOZOO_AGENT_SECRET: agent,
    MESOZOO_SYSTEM_SECRET: system,
  };
}

async function runCleanupAgent(
  data: DataDirectory,
  name: string,
  agentCount: number,
  env: object,
): Promise<void> {
  // A running supervisor passes its secrets, so that it can stop even if their file is lost.
  const agentEnv =
    'MESOZOO_SYSTEM_SECRET' in env ? {} : (readAgentOnlyEnv(data) ?? buildSharedEnv(data));
  const args = [
    '--name',
    name,
    '--data',
    data.resolve(name),
    '--http',
    'off',
    '--recover',
    'cleanup',
    ...['--proxy-directory', data.resolve('proxy'), '--agents-per-host', String(agentCount)],
  ];
  const [node, ...start] = buildServerCommand('agent');
  const child = spawnWithLog(data.logPath(name), (log) =>
    spawn(node, [...start, ...args], {
      detached: true,
      stdio: ['ignore', log, log, 'ipc'],
      env: { ...process.env, ...agentEnv, ...env },
    }),
  );
  receiveCleanupReports(data, name, child);
  const exited = new Promise((resolve) => child.once('close', resolve).once('error', resolve));
  await awaitExit(data, exited, CLEANUP_MS, () => child.kill('SIGKILL'));
}
