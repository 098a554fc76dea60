/** Sandboxes of ended attempts are kept for their output, up to an age, a size and a number, and while the disk has room; the oldest go first. */
import type { Clock, Logger } from '../../ports/actor.ts';
import type { Processes } from '../../ports/processes.ts';

/** Each second: more than an agent ends. */
const REMOVED_AT_ONCE = 500;
const CHECKED_AT_ONCE = 1000;
/** Measuring costs a process, so many share one. */
const MEASURED_AT_ONCE = 1000;
const MEASURE_MS = 10_000;
/** However large: whoever has waited for a task may fetch what it made. */
const SPARED_MS = 600_000;
/** On a disk that is short: since its end, or since its output was last read. */
const SPARED_WHEN_SHORT_MS = 5_000;
/** Smaller ones free next to nothing, and may tell why a task has failed: they keep their first minutes. */
const LARGE_BYTES = 1024 * 1024;
/** What is removed takes a while to be gone. */
const ROOM_PAUSE_MS = 5_000;

export interface SandboxBounds {
  readonly retentionMs: number;
  readonly kept: number;
  readonly bytesMax: number;
}

export class Sandboxes {
  private readonly processes: Processes;
  private readonly clock: Clock;
  private readonly limits: SandboxBounds;
  /** By name: when it ended, on the monotonic clock. The oldest first. */
  private readonly ended = new Map<
    string,
    { readonly atMs: number; bytes: number; readAtMs?: number }
  >();
  private readonly unmeasured = new Set<string>();
  /** Larger than all together may be: they go alone, and do not take all older ones with them. */
  private readonly oversized = new Set<string>();
  private unchecked: string[] = [];
  private bytes = 0;
  private measureAtMs = 0;
  private roomAtMs = 0;

  constructor(processes: Processes, clock: Clock, limits: SandboxBounds) {
    this.processes = processes;
    this.clock = clock;
    this.limits = limits;
  }

  /** What a former run has left, but for those in use: their time counts from now. */
  takeOver(isInUse: (sandbox: string) => boolean): void {
    this.unchecked = this.processes.listSandboxes().filter((sandbox) => !isInUse(sandbox));
    for (const sandbox of this.unchecked) this.keep(sandbox);
  }

  /**
   * If the journal was lost, something may still run in those. Some at each call, the newest first: all of a week would hold
   * up the start.
   */
  endStrays(log: Logger): void {
    const { processes } = this;
    for (const sandbox of this.unchecked.splice(-CHECKED_AT_ONCE)) {
      const identity = processes.find(sandbox);
      if (identity === undefined || processes.usage(identity) === undefined) continue;
      log.warn('a process that no record stands for is killed', { sandbox, ...identity });
      processes.signal(identity, 'SIGKILL');
    }
  }

  keep(sandbox: string): void {
    this.forget(sandbox);
    this.ended.set(sandbox, { atMs: this.clock.monotonicMs(), bytes: 0 });
    this.unmeasured.add(sandbox);
  }

  /** Of ended attempts. */
  names(): Iterable<string> {
    return this.ended.keys();
  }

  /** From time to time. */
  tidy(): void {
    const { retentionMs, kept, bytesMax } = this.limits;
    const nowMs = this.clock.monotonicMs();
    if (nowMs >= this.measureAtMs && this.unmeasured.size > 0) this.measure();
    for (const sandbox of this.oversized)
      if (nowMs - this.ended.get(sandbox)!.atMs > SPARED_MS) this.remove(sandbox);
    let removed = 0;
    for (const [sandbox, { atMs }] of this.ended) {
      const keptMs = this.bytes > bytesMax ? Math.min(SPARED_MS, retentionMs) : retentionMs;
      const due = nowMs - atMs > keptMs || this.ended.size > kept;
      if (!due || removed++ === REMOVED_AT_ONCE) return;
      this.remove(sandbox);
    }
  }

  /** Somebody reads its output. */
  wanted(sandbox: string): void {
    const kept = this.ended.get(sandbox);
    if (kept === undefined) return;
    kept.readAtMs = this.clock.monotonicMs();
    // Output that was held for this reader is dropped behind him.
    if (kept.bytes >= LARGE_BYTES || this.oversized.has(sandbox)) this.unmeasured.add(sandbox);
  }

  /** From time to time: removes sandboxes before their time, until they make up for what the disk is short of. */
  makeRoom(missingBytes: number, log: Logger): void {
    const nowMs = this.clock.monotonicMs();
    if (missingBytes === 0 || nowMs < this.roomAtMs) return;
    this.roomAtMs = nowMs + ROOM_PAUSE_MS;
    let freedBytes = 0;
    let removed = 0;
    for (const sandbox of this.dispensable(nowMs)) {
      freedBytes += this.bytesOf(sandbox);
      this.remove(sandbox);
      if (++removed === REMOVED_AT_ONCE || freedBytes >= missingBytes) break;
    }
    if (removed > 0)
      log.warn('the disk is short: sandboxes were removed early', { removed, missingBytes });
  }

  /** The large ones first. */
  private *dispensable(nowMs: number): Generator<string> {
    for (const [sandbox, { atMs, readAtMs = atMs }] of this.ended)
      if (this.bytesOf(sandbox) >= LARGE_BYTES && nowMs - readAtMs > SPARED_WHEN_SHORT_MS)
        yield sandbox;
    for (const [sandbox, { atMs, readAtMs = atMs }] of this.ended)
      if (nowMs - readAtMs > SPARED_MS) yield sandbox;
  }

  /** At the least. */
  private bytesOf(sandbox: string): number {
    return this.oversized.has(sandbox) ? this.limits.bytesMax : this.ended.get(sandbox)!.bytes;
  }

  private measure(): void {
    const names = [...this.unmeasured].slice(0, MEASURED_AT_ONCE);
    this.measureAtMs = Number.POSITIVE_INFINITY;
    this.processes.measureSandboxes(names, (sizes) => {
      for (const sandbox of names) {
        if (!this.unmeasured.delete(sandbox)) continue;
        const bytes = sizes.get(sandbox) ?? 0;
        const kept = this.ended.get(sandbox)!;
        if (bytes > this.limits.bytesMax) this.oversized.add(sandbox);
        else this.oversized.delete(sandbox);
        this.bytes -= kept.bytes;
        kept.bytes = this.oversized.has(sandbox) ? 0 : bytes;
        this.bytes += kept.bytes;
      }
      this.measureAtMs =
        names.length === MEASURED_AT_ONCE ? 0 : this.clock.monotonicMs() + MEASURE_MS;
    });
  }

  private remove(sandbox: string): void {
    this.forget(sandbox);
    this.processes.removeSandbox(sandbox);
  }

  private forget(sandbox: string): void {
    this.bytes -= this.ended.get(sandbox)?.bytes ?? 0;
    for (const names of [this.ended, this.unmeasured, this.oversized]) names.delete(sandbox);
  }
}
