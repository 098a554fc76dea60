/**
 * Finds and stops orphans: the children of a previous supervisor, identified by pid and start time.
 * They cannot be adopted, because only a parent receives a process's exit status. At startup an
 * orphaned agent gets SIGKILL, so that its tasks keep running and the next agent process recovers
 * them.
 */

import { existsSync, readdirSync, readFileSync, statfsSync, statSync } from 'node:fs';
import { hostname } from 'node:os';
import { setTimeout as pause } from 'node:timers/promises';
import { MesozooError } from '#protocol/core/errors.ts';
import { REQUEUE_TASKS_SIGNAL } from '#runtime/agent/host/shutdown-report.ts';
import { lockDataDirectory } from '#runtime/storage/directory-lock.ts';
import type { ChildRecord, DataDirectory, ProcessesRecord } from '../config/data-directory.ts';
import { readOwner } from '../core/default-data.ts';
import { getCommandName } from '../core/paths.ts';
import { isAlive, readStartTime, signalProcess } from '../core/process-identity.ts';
import type { Reporter } from '../core/reporter.ts';
import { type ChildKind, childKinds, stopGraceMs } from '../core/stop-policy.ts';
import { waitUntil } from '../core/wait.ts';
import type { ProcessRecorder } from './process-recorder.ts';

const RECORDED_WITHIN_MS = 300;
const POLL_MS = 30;
/** The types of NFS, SMB, CIFS, Ceph, Lustre, GPFS, BeeGFS, 9P and FUSE in statfs(2). */
const SHARED_FILE_SYSTEMS = [
  0x6969, 0xfe534d42, 0xff534d42, 0xc36400, 0xbd00bd0, 0x47504653, 0x19830326, 0x1021997,
  0x65735546,
];

/**
 * Locks the data directory for this supervisor. Throws WRONG_DATA_DIRECTORY if another supervisor
 * is using it.
 */
export async function lockForSupervisor(data: DataDirectory): Promise<() => void> {
  assertNoSupervisor(data);
  try {
    return await lockDataDirectory(data.path);
  } catch (error) {
    if (!(error instanceof MesozooError)) throw error;
    // The lock's owner is about to record its pid. Wait for that, so that the error can name it.
    await pause(RECORDED_WITHIN_MS);
    assertNoSupervisor(data);
    throw error;
  }
}

export function isRunning(data: DataDirectory): boolean {
  const { supervisor } = data.readProcesses();
  return supervisor !== undefined && isAlive(supervisor);
}

/** Throws WRONG_DATA_DIRECTORY if another supervisor is running in the data directory. */
export function assertNoSupervisor(
  data: DataDirectory,
  advice = 'or start another one with --data DIR --port-offset 100',
): void {
  assertNoOtherHost(data);
  const { supervisor } = data.readProcesses();
  if (supervisor !== undefined && isAlive(supervisor))
    throw new MesozooError(
      'WRONG_DATA_DIRECTORY',
      `a cluster is already running from ${data.path} (supervisor is process ${supervisor.pid}): ` +
        `stop it with "${getCommandName()} down --data ${data.path}", ${advice}`,
    );
}

/**
 * Throws WRONG_DATA_DIRECTORY if the directory is shared with a host that has started it and not
 * stopped it. Neither that host's pids nor its lock can be seen from here.
 */
export function assertNoOtherHost(data: DataDirectory): void {
  const owner = readOwner(data.path) ?? hostname();
  const { supervisor } = data.readProcesses();
  // The directory names another host. If its supervisor is a live process here, or the directory is
  // on a local disk, that was this host's own name before it was renamed.
  if (owner === hostname() || supervisor === undefined || isAlive(supervisor)) return;
  if (!SHARED_FILE_SYSTEMS.includes(statfsSync(data.path).type)) return;
  throw new MesozooError(
    'WRONG_DATA_DIRECTORY',
    `${data.path} is in use on the host ${owner}: run this command there, or use another directory with --data DIR. ` +
      `If ${owner} is off for good, or was this host's name, delete ${data.resolve('processes.json')}`,
  );
}

export function findOrphans(record: ProcessesRecord): readonly ChildRecord[] {
  return record.children.filter(isAlive);
}

/**
 * Returns the running children, including those that are not in `processes.json` because their
 * supervisor was killed between spawning and recording them. Finding those needs /proc.
 */
export function findChildren(data: DataDirectory): readonly ChildRecord[] {
  const recorded = findOrphans(data.readProcesses());
  const pids = existsSync('/proc/self') ? readdirSync('/proc').map(Number).filter(Boolean) : [];
  const unrecorded = pids.flatMap((pid) => {
    const name = readChildName(data, pid);
    const startedAt = name && readStartTime(pid);
    if (!name || !startedAt || recorded.some((child) => child.pid === pid)) return [];
    return [{ name, pid, startedAt }];
  });
  return [...recorded, ...unrecorded];
}

/** The command lines of children, with one argument on each line. */
const COMMAND_PATTERNS = [
  /\/actors\/(coord|master|agent)\/main\.ts\n(.*\n)*--(data|history)\n(?<directory>\/.*)\/(?<name>\1-\d+)\n/,
  /\/nats-server\n-c\n(?<directory>\/.*)\/(?<name>nats)\/[^/\n]+\n/,
];

function readChildName(data: DataDirectory, pid: number): string | undefined {
  try {
    const command = readFileSync(`/proc/${pid}/cmdline`, 'utf8').replaceAll('\0', '\n');
    const found = COMMAND_PATTERNS.map((pattern) => pattern.exec(command)?.groups).find(Boolean);
    if (found === undefined) return undefined;
    // Paths are not comparable: one may contain a symbolic link, or belong to a container.
    const [theirs, ours] = [statSync(`/proc/${pid}/root${found.directory}`), statSync(data.path)];
    return theirs.dev === ours.dev && theirs.ino === ours.ino ? found.name : undefined;
  } catch {
    return undefined; // The process has exited, or belongs to another account.
  }
}

/** Stops the children of a previous supervisor that was killed. Their tasks keep running. */
export async function stopPreviousRun(
  data: DataDirectory,
  reporter: Reporter,
  recorder: ProcessRecorder,
): Promise<void> {
  const orphans = findChildren(data);
  recorder.record(orphans);
  if (orphans.length === 0) return;
  const names = orphans.map(({ name }) => name).join(', ');
  reporter.progress(`stopping orphaned processes of a previous run: ${names}`);
  await stopOrphans(orphans, 'keepTasks');
  recorder.record([]);
}

/**
 * Stops agents, masters, coords and NATS, in this order. Resolves when all have exited. A grace
 * period begins again while `isBusy`: in `mesozoo down`, an agent may still be waiting for its
 * tasks to stop, and must not be killed for that.
 */
export async function stopOrphans(
  children: readonly ChildRecord[],
  agents: 'keepTasks' | 'requeueTasks',
  graceMs: Readonly<Record<ChildKind, number>> = stopGraceMs,
  isBusy = () => false,
): Promise<void> {
  const agentSignal = agents === 'keepTasks' ? 'SIGKILL' : REQUEUE_TASKS_SIGNAL;
  for (const kind of childKinds) {
    const ofKind = children.filter(({ name }) => name.startsWith(kind));
    await Promise.all(
      ofKind.map((child) =>
        stopOrphan(child, kind === 'agent' ? agentSignal : 'SIGTERM', graceMs[kind], isBusy),
      ),
    );
  }
}

async function stopOrphan(
  child: ChildRecord,
  signal: NodeJS.Signals,
  graceMs: number,
  isBusy: () => boolean,
): Promise<void> {
  signalProcess(child, signal);
  // A suspended process handles signals other than SIGKILL only after it is resumed.
  signalProcess(child, 'SIGCONT');
  while (!(await waitUntil(() => !isAlive(child), { timeoutMs: graceMs, pollMs: POLL_MS, isBusy })))
    signalProcess(child, 'SIGKILL');
}
