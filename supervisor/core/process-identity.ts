/** Identifies a process by its pid and start time, because pids are reused. */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { isGone, readStat } from '#runtime/basics/process-stat.ts';

export interface ProcessIdentity {
  readonly pid: number;
  readonly startedAt: string;
}

/** Returns undefined if the process does not exist or is a zombie. */
export function readStartTime(pid: number): string | undefined {
  if (process.platform === 'linux') return readProcStartTime(pid);
  const probe = spawnSync('ps', ['-o', 'lstart=', '-p', String(pid)], { encoding: 'utf8' });
  return probe.status === 0 ? probe.stdout.trim() || undefined : undefined;
}

function readProcStartTime(pid: number): string | undefined {
  const stat = readStat(pid);
  return isGone(stat) ? undefined : `${readBootId()}-${stat!.startTime}`;
}

let cachedBootId: string | undefined;
function readBootId(): string {
  cachedBootId ??= readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();
  return cachedBootId;
}

export function isAlive(identity: ProcessIdentity): boolean {
  const startedAt = readStartTime(identity.pid);
  // A damaged record may lack its start time.
  return startedAt !== undefined && startedAt === identity.startedAt;
}

/** Returns false if the process has exited or its pid has been reused. */
export function signalProcess(identity: ProcessIdentity, signal: NodeJS.Signals): boolean {
  if (!isAlive(identity)) return false;
  try {
    process.kill(identity.pid, signal);
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ESRCH') return false;
    throw error;
  }
}
