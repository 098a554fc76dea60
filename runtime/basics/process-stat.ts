/** Reads /proc/PID/stat. */
import { closeSync, openSync, readSync } from 'node:fs';

const statBuffer = Buffer.alloc(2048);

export interface ProcessStat {
  readonly pid: number;
  /** R, S, D, Z, … */
  readonly state: string;
  readonly parent: number;
  readonly group: number;
  readonly session: number;
  /** The device number of the controlling terminal; 0 if there is none. */
  readonly terminal: number;
  /** Jiffies since boot. */
  readonly startTime: number;
  /** The CPU time of the process and of its reaped children. */
  readonly cpuTicks: number;
  readonly residentPages: number;
}

/**
 * Parses /proc/PID/stat (proc(5)); the name in parentheses may contain any character. Returns
 * undefined for a malformed line.
 */
export function parseStat(line: string): ProcessStat | undefined {
  const open = line.indexOf('(');
  const close = line.lastIndexOf(')');
  if (open < 1 || close < open) return undefined;
  const fields = line.slice(close + 2).split(' ', 22);
  const number = (index: number) => Number(fields[index]);
  const stat: ProcessStat = {
    pid: Number.parseInt(line, 10),
    state: fields[0] ?? '',
    parent: number(1),
    group: number(2),
    session: number(3),
    terminal: number(4),
    startTime: number(19),
    cpuTicks: number(11) + number(12) + number(13) + number(14),
    residentPages: number(21),
  };
  return Number.isNaN(stat.pid + stat.startTime + stat.cpuTicks) ? undefined : stat;
}

/**
 * Uses a shared buffer, because `readFileSync` allocates 64 KiB for each file of unknown size, and
 * all of /proc is scanned often.
 */
export function readStat(pid: number): ProcessStat | undefined {
  let descriptor: number | undefined;
  try {
    descriptor = openSync(`/proc/${pid}/stat`, 'r');
    return parseStat(statBuffer.toString('latin1', 0, readSync(descriptor, statBuffer)));
  } catch {
    return undefined; // the process has exited
  } finally {
    if (descriptor !== undefined) closeSync(descriptor);
  }
}

export function isGone(stat: ProcessStat | undefined): boolean {
  return stat === undefined || stat.state === 'Z' || stat.state === 'X';
}
