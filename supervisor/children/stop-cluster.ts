/**
 * Stops the cluster of a data directory from another process (`mesozoo down`), whether or not its
 * supervisor is still alive.
 */

import { existsSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { MesozooError } from '#protocol/core/errors.ts';
import { succeeds } from '#runtime/basics/try-read.ts';
import { stopProxy } from '#runtime/proxy/control.ts';
import { lockDataDirectory } from '#runtime/storage/directory-lock.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import { suggestRoot } from '../core/default-data.ts';
import { isAlive, signalProcess } from '../core/process-identity.ts';
import type { Reporter } from '../core/reporter.ts';
import { stopGraceMs } from '../core/stop-policy.ts';
import { waitUntil } from '../core/wait.ts';
import { areTasksStopping, ShutdownFollower } from './instance-shutdown.ts';
import { assertNoOtherHost, findChildren, stopOrphans } from './orphans.ts';
import { cleanUpTasks, listAgents, reportStopped, reportStoppedTasks } from './task-cleanup.ts';

/** Longer than the supervisor waits for its children. */
const SUPERVISOR_MS = 60_000;
const POLL_MS = 50;

/**
 * With `now`, tasks get no drain, no time after their warning, and at most 3 s of their grace period. Resolves
 * with false if nothing was running. Throws WRONG_DATA_DIRECTORY if another command, such as a
 * restore, keeps the directory locked.
 */
export function stopCluster(
  data: DataDirectory,
  reporter: Reporter,
  now = false,
): Promise<boolean> {
  assertNoOtherHost(data);
  const follower = new ShutdownFollower(data, reporter);
  if (now) follower.hurry();
  return follower.follow(stopProcesses(data, reporter), '"mesozoo down --now"');
}

async function stopProcesses(data: DataDirectory, reporter: Reporter): Promise<boolean> {
  const sinceMs = Date.now();
  const { hadSupervisor, unlock } = await takeOverDirectory(data, reporter);
  try {
    const orphans = findChildren(data);
    if (orphans.length > 0) {
      reporter.progress(`stopping ${orphans.map(({ name }) => name).join(', ')}`);
      await stopOrphans(orphans, 'requeueTasks', stopGraceMs, () => areTasksStopping(data));
    }
    const agents = listAgents(data);
    const hadTasks = await cleanUpTasks(data, agents);
    const hadProxy = await stopProxy(data.resolve('proxy'));
    if (!hadSupervisor && orphans.length === 0 && !hadTasks && !hadProxy) {
      reporter.line(`Nothing is running from ${data.path}. ${suggestRoot() ?? ''}`.trim());
      return false;
    }
    reportStoppedTasks(reporter, data, agents, sinceMs);
    // A read-only disk keeps the record, whose processes are then recognized as gone.
    succeeds(() => data.recordProcesses({ children: [] }));
    reportStopped(reporter, data, agents, sinceMs, data.path);
    return true;
  } finally {
    unlock?.();
  }
}

/**
 * Stops the supervisor and takes its lock. A supervisor that is starting holds the lock before it
 * has recorded its pid, and a later one must not have its children taken for orphans.
 */
async function takeOverDirectory(data: DataDirectory, reporter: Reporter) {
  let hadSupervisor = false;
  for (let waitedMs = 0; ; waitedMs += POLL_MS) {
    if (await stopSupervisor(data, 'SIGTERM', reporter)) hadSupervisor = true;
    if (!existsSync(data.path)) return { hadSupervisor };
    try {
      return { hadSupervisor, unlock: await lockDataDirectory(data.path) };
    } catch (error) {
      if (!(error instanceof MesozooError) || waitedMs >= SUPERVISOR_MS) throw error;
    }
    if (waitedMs === 0) reporter.progress(`waiting for the process that uses ${data.path}`);
    await pause(POLL_MS);
  }
}

/** Signals the supervisor and waits for it to exit. Resolves with false if none was running. */
export async function stopSupervisor(
  data: DataDirectory,
  signal: NodeJS.Signals,
  reporter: Reporter,
): Promise<boolean> {
  const { supervisor } = data.readProcesses();
  if (supervisor === undefined || !signalProcess(supervisor, signal)) return false;
  reporter.progress(`stopping the processes of ${data.path}`);
  const wait = { timeoutMs: SUPERVISOR_MS, pollMs: POLL_MS, isBusy: () => areTasksStopping(data) };
  if (!(await waitUntil(() => !isAlive(supervisor), wait))) signalProcess(supervisor, 'SIGKILL');
  return true;
}
