/** Reads a process's cumulative resource usage from /proc. */
import { readdirSync, readFileSync } from 'node:fs';

export interface ProcessUsage {
  /** Summed over the current threads. */
  readonly cpuMs: number;
  /** Voluntary context switches of those threads. */
  readonly wakeUps: number;
  readonly threads: number;
  readonly pssMiB: number;
  /** The part of PSS that is not file-backed. */
  readonly anonymousMiB: number;
}

/** Returns undefined if the process has exited. */
export function readUsage(pid: number): ProcessUsage | undefined {
  try {
    const threads = readdirSync(`/proc/${pid}/task`).map((id) => `/proc/${pid}/task/${id}`);
    const sum = (file: string, pattern: RegExp) =>
      threads.reduce((total, thread) => total + readNumber(`${thread}/${file}`, pattern), 0);
    const memory = `/proc/${pid}/smaps_rollup`;
    return {
      cpuMs: sum('schedstat', /^(\d+)/) / 1e6,
      wakeUps: sum('status', /^voluntary_ctxt_switches:\s+(\d+)/m),
      threads: threads.length,
      pssMiB: readNumber(memory, /^Pss:\s+(\d+)/m) / 1024,
      anonymousMiB: readNumber(memory, /^Pss_Anon:\s+(\d+)/m) / 1024,
    };
  } catch (error) {
    if (['ENOENT', 'ESRCH'].includes((error as NodeJS.ErrnoException).code ?? '')) return undefined;
    throw error;
  }
}

/** Returns a display name such as `coord-1` or `supervisor`. */
export function readProcessName(pid: number): string {
  const line = readFileSync(`/proc/${pid}/cmdline`, 'utf8').replaceAll('\0', ' ').trim();
  const [program = ''] = line.split(' ');
  if (!program.endsWith('node')) return program.split('/').at(-1)!;
  return (
    /\b(coord|master|agent)-\d+/.exec(line)?.[0] ?? (/ up /.test(line) ? 'supervisor' : 'node')
  );
}

function readNumber(file: string, pattern: RegExp): number {
  return Number(pattern.exec(readFileSync(file, 'utf8'))?.[1] ?? 0);
}
