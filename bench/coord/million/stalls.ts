/** Reads the samples that stall-recorder.ts wrote for each process. */
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

export interface Sample {
  readonly atMs: number;
  /** The longest stall since the previous sample, in wall time and in thread cpu time. */
  readonly worstMs: number;
  readonly worstCpuMs: number;
  readonly rss: number;
  readonly heapUsed: number;
  readonly external: number;
}

const recorder = fileURLToPath(new URL('./stall-recorder.ts', import.meta.url));

export class Stalls {
  private readonly directory = mkdtempSync(join(tmpdir(), 'bench-stalls-'));

  /** Environment that enables the recorder in a process. */
  get env(): Readonly<Record<string, string>> {
    return { NODE_OPTIONS: `--import ${recorder}`, BENCH_STALLS: this.directory };
  }

  /** Returns the samples of one process since wall time `fromMs`, oldest first. */
  since(pid: number, fromMs: number): Sample[] {
    const file = join(this.directory, `${pid}.jsonl`);
    if (!existsSync(file)) return [];
    const lines = readFileSync(file, 'utf8').trimEnd().split('\n');
    return lines.map((line) => JSON.parse(line) as Sample).filter(({ atMs }) => atMs >= fromMs);
  }

  /** Returns the longest stall of any of the processes. */
  worst(pids: readonly number[], fromMs: number): { readonly ms: number; readonly cpuMs: number } {
    const samples = pids.flatMap((pid) => this.since(pid, fromMs));
    return {
      ms: Math.max(0, ...samples.map(({ worstMs }) => worstMs)),
      cpuMs: Math.max(0, ...samples.map(({ worstCpuMs }) => worstCpuMs)),
    };
  }

  remove(): void {
    rmSync(this.directory, { recursive: true, force: true });
  }
}
