/**
 * Sandbox garbage collection. The sandboxes of ended attempts are kept for their output, within
 * limits on age, size and count and while the disk has space. The oldest are removed first.
 */
import type { Clock, Logger } from '../../ports/actor.ts';
import type { Processes } from '../../ports/processes.ts';

/** Per second. More than the attempts that an agent can end in that time. */
const REMOVED_AT_ONCE = 500;
const CHECKED_AT_ONCE = 1000;
/** Each measurement spawns a process, so it covers many sandboxes. */
const MEASURED_AT_ONCE = 1000;
const MEASURE_MS = 10_000;
/**
 * The minimum retention regardless of size, so that a waiting client can fetch the task's
 * artifacts.
 */
const MIN_RETENTION_MS = 600_000;
/**
 * The minimum retention under disk pressure, since the attempt ended or its output was last read.
 */
const LOW_DISK_RETENTION_MS = 5_000;
/**
 * Smaller sandboxes free little space and may explain a failure, so they keep the normal minimum
 * retention.
 */
const LARGE_BYTES = 1024 * 1024;
/** Removal takes some time to free the space. */
const RECLAIM_PAUSE_MS = 5_000;

export interface SandboxRetention {
  readonly retentionMs: number;
  readonly countMax: number;
  readonly bytesMax: number;
}

export class SandboxGarbageCollector {
  private readonly processes: Processes;
  private readonly clock: Clock;
  private readonly limits: SandboxRetention;
  /** The sandboxes of ended attempts, oldest first. Times are monotonic. */
  private readonly ended = new Map<
    string,
    { readonly atMs: number; bytes: number; readAtMs?: number }
  >();
  private readonly unmeasured = new Set<string>();
  /**
   * Sandboxes that alone exceed the total limit. They are removed separately, so that they do not
   * evict all older ones.
   */
  private readonly oversized = new Set<string>();
  private unchecked: string[] = [];
  private bytes = 0;
  private measureAtMs = 0;
  private reclaimAtMs = 0;

  constructor(processes: Processes, clock: Clock, limits: SandboxRetention) {
    this.processes = processes;
    this.clock = clock;
    this.limits = limits;
  }

  /** Adopts the unused sandboxes of a previous agent process. Their retention starts now. */
  adopt(isInUse: (sandbox: string) => boolean): void {
    this.unchecked = this.processes.listSandboxes().filter((sandbox) => !isInUse(sandbox));
    for (const sandbox of this.unchecked) this.keep(sandbox);
  }

  /**
   * Kills orphans: processes that still run in adopted sandboxes because the journal was lost. Each
   * call checks one batch, newest first, since a week of sandboxes would delay the start.
   */
  killOrphans(log: Logger): void {
    const { processes } = this;
    for (const sandbox of this.unchecked.splice(-CHECKED_AT_ONCE)) {
      const identity = processes.find(sandbox);
      // This is the usual case: nothing was started in the sandbox, or its processes have exited.
      if (identity === undefined || processes.usage(identity) === undefined) continue;
      log.warn('killing orphan process', { sandbox, process: identity });
      processes.signal(identity, 'SIGKILL');
    }
  }

  keep(sandbox: string): void {
    this.forget(sandbox);
    this.ended.set(sandbox, { atMs: this.clock.monotonicMs(), bytes: 0 });
    this.unmeasured.add(sandbox);
  }

  /** Returns the sandboxes of ended attempts. */
  names(): Iterable<string> {
    return this.ended.keys();
  }

  /** Called periodically. Applies the retention limits. */
  collect(): void {
    const { retentionMs, countMax, bytesMax } = this.limits;
    const nowMs = this.clock.monotonicMs();
    if (nowMs >= this.measureAtMs && this.unmeasured.size > 0) this.measure();
    for (const sandbox of this.oversized)
      if (nowMs - this.ended.get(sandbox)!.atMs > MIN_RETENTION_MS) this.remove(sandbox);
    let removed = 0;
    for (const [sandbox, { atMs }] of this.ended) {
      const keptMs = this.bytes > bytesMax ? Math.min(MIN_RETENTION_MS, retentionMs) : retentionMs;
      const due = nowMs - atMs > keptMs || this.ended.size > countMax;
      if (!due || removed++ === REMOVED_AT_ONCE) return;
      this.remove(sandbox);
    }
  }

  /** Records that a client is reading the sandbox's output. */
  markRead(sandbox: string): void {
    const kept = this.ended.get(sandbox);
    // Only ended attempts are listed here, and the client may be reading one that still runs.
    if (kept === undefined) return;
    kept.readAtMs = this.clock.monotonicMs();
    // Measure again: output that was retained for this reader is discarded as it is read.
    if (kept.bytes >= LARGE_BYTES || this.oversized.has(sandbox)) this.unmeasured.add(sandbox);
  }

  /** Called periodically. Removes sandboxes early until `missingBytes` are freed. */
  reclaimDisk(missingBytes: number, log: Logger): void {
    const nowMs = this.clock.monotonicMs();
    if (missingBytes === 0 || nowMs < this.reclaimAtMs) return;
    this.reclaimAtMs = nowMs + RECLAIM_PAUSE_MS;
    let freedBytes = 0;
    let removed = 0;
    for (const sandbox of this.dispensable(nowMs)) {
      freedBytes += this.getBytes(sandbox);
      this.remove(sandbox);
      if (++removed === REMOVED_AT_ONCE || freedBytes >= missingBytes) break;
    }
    if (removed > 0)
      log.warn('disk space is low: removed sandboxes early', { removed, missingBytes });
  }

  /** Yields the sandboxes that may be removed early, large ones first. */
  private *dispensable(nowMs: number): Generator<string> {
    for (const [sandbox, { atMs, readAtMs = atMs }] of this.ended)
      if (this.getBytes(sandbox) >= LARGE_BYTES && nowMs - readAtMs > LOW_DISK_RETENTION_MS)
        yield sandbox;
    for (const [sandbox, { atMs, readAtMs = atMs }] of this.ended)
      if (nowMs - readAtMs > MIN_RETENTION_MS) yield sandbox;
  }

  /** Returns a lower bound. */
  private getBytes(sandbox: string): number {
    return this.oversized.has(sandbox) ? this.limits.bytesMax : this.ended.get(sandbox)!.bytes;
  }

  private measure(): void {
    const names = [...this.unmeasured].slice(0, MEASURED_AT_ONCE);
    // No other measurement begins until this one has answered.
    this.measureAtMs = Number.POSITIVE_INFINITY;
    this.processes.measureSandboxes(names, (sizes) => {
      for (const sandbox of names) {
        // The sandbox was removed while the measurement ran.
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
