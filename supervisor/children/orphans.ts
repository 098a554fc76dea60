/**
 * Finds and stops orphans: the children of a previous supervisor, identified by pid and start time.
 * They cannot be adopted, because only a parent receives a process's exit status. At startup an
 * orphaned agent gets SIGKILL, so that its tasks keep running and the next agent process recovers
 * them.
 */

import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { MesozooError } from '../../protocol/core/errors.ts';
import { END_TASKS_SIGNAL } from '../../runtime/agent/host/shutdown-report.ts';
import { lockDirectory } from '../../runtime/storage/directory-lock.ts';
import type { ChildRecord, DataDirectory, ProcessesRecord } from '../config/data-directory.ts';
import { getCommandName } from '../core/paths.ts';
import { isAlive, readStartTime, signalProcess } from '../core/process-identity.ts';
import { type ChildKind, childKinds, stopGraceMs } from '../core/stop-policy.ts';

const RECORDED_WITHIN_MS = 300;
const POLL_MS = 30;

/**
 * Locks the data directory for this supervisor. Throws WRONG_DATA_DIRECTORY if another supervisor
 * is using it.
 */
export async function lockForSupervisor(data: DataDirectory): Promise<() => void> {
  assertNoSupervisor(data);
  try {
    return await lockDirectory(data.path);
  } catch (error) {
    if (!(error instanceof MesozooError)) throw error;
    // The lock's owner is about to record its pid. Wait for that, so that the error can name it.
    await new Promise((resolve) => setTimeout(resolve, RECORDED_WITHIN_MS));
    assertNoSupervisor(data);
    throw error;
  }
}

/** Throws WRONG_DATA_DIRECTORY if another supervisor is running in the data directory. */
export function assertNoSupervisor(data: DataDirectory): void {
  const { supervisor } = data.readProcesses();
  if (supervisor !== undefined && isAlive(supervisor))
    throw new MesozooError(
      'WRONG_DATA_DIRECTORY',
      `a cluster is already running from ${data.path} (supervisor is process ${supervisor.pid}): ` +
        `stop it with "${getCommandName()} down --data ${data.path}", or start another one with --data DIR --port-offset 100`,
    );
}

export function findOrphans(record: ProcessesRecord): readonly ChildRecord[] {
  return record.children.filter(isAlive);
}

/**
 * Finds coords by their command lines. A supervisor that is killed between spawning a coord and
 * recording it leaves one that is not in `processes.json`. Finds none without /proc.
 */
export function findUnrecordedCoords(
  data: DataDirectory,
  known: readonly ChildRecord[],
): ChildRecord[] {
  const pids = existsSync('/proc/self') ? readdirSync('/proc').map(Number).filter(Boolean) : [];
  return pids.flatMap((pid) => {
    const name = readCoordName(data, pid);
    const startedAt = name && readStartTime(pid);
    if (!name || !startedAt || known.some((child) => child.pid === pid)) return [];
    return [{ name, pid, startedAt }];
  });
}

function readCoordName(data: DataDirectory, pid: number): string | undefined {
  let args: string[];
  try {
    args = readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0');
  } catch {
    return undefined; // The process has exited.
  }
  const getOption = (option: string) =>
    args.includes(option) ? args[args.indexOf(option) + 1] : '';
  const name = `coord-${getOption('--member')}`;
  return getOption('--data') === data.resolve(name) ? name : undefined;
}

/** Stops agents, masters, coords and NATS, in this order. Resolves when all have exited. */
export async function stopOrphans(
  children: readonly ChildRecord[],
  agents: 'keepTasks' | 'killTasks',
  graceMs: Readonly<Record<ChildKind, number>> = stopGraceMs,
): Promise<void> {
  const agentSignal = agents === 'keepTasks' ? 'SIGKILL' : END_TASKS_SIGNAL;
  for (const kind of childKinds) {
    const ofKind = children.filter(({ name }) => name.startsWith(kind));
    await Promise.all(
      ofKind.map((child) =>
        stopOrphan(child, kind === 'agent' ? agentSignal : 'SIGTERM', graceMs[kind]),
      ),
    );
  }
}

async function stopOrphan(
  child: ChildRecord,
  signal: NodeJS.Signals,
  graceMs: number,
): Promise<void> {
  const deadline = performance.now() + graceMs;
  signalProcess(child, signal);
  // A suspended process handles signals other than SIGKILL only after it is resumed.
  signalProcess(child, 'SIGCONT');
  let isKilled = signal === 'SIGKILL';
  while (isAlive(child)) {
    if (!isKilled && performance.now() > deadline) {
      signalProcess(child, 'SIGKILL');
      isKilled = true;
    }
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}
