/**
 * Processes that a former supervisor has left behind, known by pid and start time. They are ended, not adopted: only
 * the parent of a process learns how it ended. An agent is ended as a crash would, so that its tasks go on running
 * and the next agent process finds them.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { usualCommand } from '../../cli/up/command-link.ts';
import { MesozooError } from '../../protocol/core/errors.ts';
import { END_TASKS_SIGNAL } from '../../runtime/agent/host/stop-note.ts';
import { lockDirectory } from '../../runtime/storage/directory-lock.ts';
import { type PartKind, partKinds, stopGraceMs } from '../cluster.ts';
import type { DataDirectory, PartRecord, ProcessesRecord } from '../config/data-directory.ts';
import { isAlive, signalRecorded, startOf } from './process-identity.ts';

const RECORDED_WITHIN_MS = 300;
const LOOK_AGAIN_MS = 30;

/** One supervisor at a time, from its first step on. Throws WRONG_DATA_DIRECTORY while another one is at work here. */
export async function lockForSupervisor(data: DataDirectory): Promise<() => void> {
  assertNoSupervisor(data);
  try {
    return await lockDirectory(data.path);
  } catch (error) {
    if (!(error instanceof MesozooError)) throw error;
    // It writes down who it is as its next step.
    await new Promise((resolve) => setTimeout(resolve, RECORDED_WITHIN_MS));
    assertNoSupervisor(data);
    throw error;
  }
}

/** Throws WRONG_DATA_DIRECTORY while another supervisor is at work here. */
export function assertNoSupervisor(data: DataDirectory): void {
  const { supervisor } = data.processes();
  if (supervisor !== undefined && isAlive(supervisor))
    throw new MesozooError(
      'WRONG_DATA_DIRECTORY',
      `a cluster is running from ${data.path} already (supervisor is process ${supervisor.pid}): ` +
        `stop it with "${usualCommand()} down --data ${data.path}", or start another one with --data DIR --port-offset 100`,
    );
}

export function findLeftovers(record: ProcessesRecord): readonly PartRecord[] {
  return record.parts.filter(isAlive);
}

/**
 * A supervisor that is killed between the start of a coord and its record leaves one that only its arguments tell of.
 * None where there is no /proc.
 */
export function findUnrecordedCoords(
  data: DataDirectory,
  known: readonly PartRecord[],
): PartRecord[] {
  const pids = existsSync('/proc/self') ? readdirSync('/proc').map(Number).filter(Boolean) : [];
  return pids.flatMap((pid) => {
    const name = coordOf(data, pid);
    const startedAt = name && startOf(pid);
    if (!name || !startedAt || known.some((part) => part.pid === pid)) return [];
    return [{ name, pid, startedAt }];
  });
}

function coordOf(data: DataDirectory, pid: number): string | undefined {
  let args: string[];
  try {
    args = readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0');
  } catch {
    return undefined; // it has ended
  }
  const after = (option: string) => (args.includes(option) ? args[args.indexOf(option) + 1] : '');
  const name = `coord-${after('--member')}`;
  return after('--data') === data.of(name) ? name : undefined;
}

/** Agents, masters, coords, NATS; resolves when all are gone. */
export async function endLeftovers(
  parts: readonly PartRecord[],
  agents: 'tasksGoOn' | 'tasksEnd',
  graceMs: Readonly<Record<PartKind, number>> = stopGraceMs,
): Promise<void> {
  const toAgents = agents === 'tasksGoOn' ? 'SIGKILL' : END_TASKS_SIGNAL;
  for (const kind of partKinds) {
    const ending = parts.filter(({ name }) => name.startsWith(kind));
    await Promise.all(
      ending.map((part) => endOne(part, kind === 'agent' ? toAgents : 'SIGTERM', graceMs[kind])),
    );
  }
}

async function endOne(part: PartRecord, signal: NodeJS.Signals, graceMs: number): Promise<void> {
  const deadline = performance.now() + graceMs;
  signalRecorded(part, signal);
  // A paused process takes no signal but SIGKILL until it goes on.
  signalRecorded(part, 'SIGCONT');
  let insisted = signal === 'SIGKILL';
  while (isAlive(part)) {
    if (!insisted && performance.now() > deadline) {
      signalRecorded(part, 'SIGKILL');
      insisted = true;
    }
    await new Promise((resolve) => setTimeout(resolve, LOOK_AGAIN_MS));
  }
}
