/** What a process has taken of the machine so far, by Linux' own account. */
import { readdirSync, readFileSync } from 'node:fs';

export interface Use {
  /** Of the threads that it has now. */
  readonly cpuMs: number;
  /** How often one of them has gone to sleep. */
  readonly wakeUps: number;
  readonly threads: number;
  readonly pssMiB: number;
  /** The part of that which is no file. */
  readonly anonymousMiB: number;
}

/** Undefined for one that has ended. */
export function useOf(pid: number): Use | undefined {
  try {
    const threads = readdirSync(`/proc/${pid}/task`).map((id) => `/proc/${pid}/task/${id}`);
    const sum = (file: string, pattern: RegExp) =>
      threads.reduce((total, thread) => total + numberIn(`${thread}/${file}`, pattern), 0);
    const memory = `/proc/${pid}/smaps_rollup`;
    return {
      cpuMs: sum('schedstat', /^(\d+)/) / 1e6,
      wakeUps: sum('status', /^voluntary_ctxt_switches:\s+(\d+)/m),
      threads: threads.length,
      pssMiB: numberIn(memory, /^Pss:\s+(\d+)/m) / 1024,
      anonymousMiB: numberIn(memory, /^Pss_Anon:\s+(\d+)/m) / 1024,
    };
  } catch (error) {
    if (['ENOENT', 'ESRCH'].includes((error as NodeJS.ErrnoException).code ?? '')) return undefined;
    throw error;
  }
}

/** For people: `coord-1`, `supervisor`. */
export function nameOf(pid: number): string {
  const line = readFileSync(`/proc/${pid}/cmdline`, 'utf8').replaceAll('\0', ' ').trim();
  const [program = ''] = line.split(' ');
  if (!program.endsWith('node')) return program.split('/').at(-1)!;
  return (
    /\b(coord|master|agent)-\d+/.exec(line)?.[0] ?? (/ up /.test(line) ? 'supervisor' : 'node')
  );
}

function numberIn(file: string, pattern: RegExp): number {
  return Number(pattern.exec(readFileSync(file, 'utf8'))?.[1] ?? 0);
}
