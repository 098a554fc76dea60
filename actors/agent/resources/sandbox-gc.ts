/**
 * Garbage collection of what ended attempts leave behind: sandboxes, which hold the output, and
 * artifacts. They are kept within the operator's limits on age and size, however full the disk is:
 * each may be the only copy of a result. The oldest go first, and those in use stay. retention.ts supplies
 * what the leader knows.
 */
import { includesNumber, parseSubmission, type UseReply } from '#protocol/tasks/in-use.ts';
import { getTrustedClock } from '../../core/retention-clock.ts';
import type { Clock, Logger, Ports, TrustedClock } from '../../ports/actor.ts';
import type { Processes } from '../../ports/processes.ts';
import type { KeptDirectories } from '../../ports/task-files.ts';

/** Per second. More than the attempts that an agent can end in that time. */
const REMOVED_AT_ONCE = 500;
const CHECKED_AT_ONCE = 1000;
/** Each measurement spawns a process, so it covers many directories. */
const MEASURED_AT_ONCE = 1000;
const MEASURE_MS = 10_000;
/**
 * The minimum retention regardless of size, so that a waiting client can fetch the task's
 * artifacts.
 */
const MIN_RETENTION_MS = 600_000;
/** The time in which the rotator frees the output of an attempt that would have filled the disk. */
const FILLER_RETENTION_MS = 2_000;

interface Kept {
  /** The task's number; undefined for another framework's task. */
  readonly number: number | undefined;
  /** The wall time from which its age counts. */
  endedAtMs: number;
  /** The uptime at which this process has learned of it. */
  readonly atMs: number;
  /** The uptime at its last reading. */
  readAtMs?: number;
  bytes: number;
  /** True until a leader says that no live work refers to it. */
  isInUse: boolean;
}

type Clocks = Pick<Ports, 'clock' | 'trustedClock'>;

/** Whether no live work refers to the directory, and nobody has written or read it since that uptime. */
function isUnused({ isInUse, readAtMs, atMs }: Kept, sinceMs: number): boolean {
  return !isInUse && (readAtMs ?? atMs) < sinceMs;
}

export class DirectoryCollector {
  protected readonly clock: Clock;
  /** Oldest first. */
  protected readonly ended = new Map<string, Kept>();
  protected bytes = 0;
  private readonly directories: KeptDirectories;
  private readonly trustedClock: TrustedClock;
  private unchecked: string[] = [];

  constructor(directories: KeptDirectories, ports: Clocks) {
    this.directories = directories;
    this.clock = ports.clock;
    this.trustedClock = getTrustedClock(ports);
  }

  /** Adopts the directories of a previous agent process. They count as new until `checkAdopted`. */
  adopt(isRunning?: (name: string) => boolean): void {
    this.unchecked = this.directories.list().filter((name) => !isRunning?.(name));
    const times = [this.trustedClock.stampMs(), this.clock.uptimeMs()] as const;
    for (const name of this.unchecked) this.keep(name, ...times);
  }

  /**
   * Reads the ages of one batch of adopted directories, and returns their names. It begins with the
   * newest, and a week of sandboxes at once would delay the start.
   */
  checkAdopted(): readonly string[] {
    const names = this.unchecked.splice(-CHECKED_AT_ONCE);
    for (const name of names) {
      const [kept, writtenAtMs] = [this.ended.get(name), this.directories.readEndMs(name)];
      if (kept === undefined || writtenAtMs === undefined) continue;
      // The clock may have been wrong then, but the task has ended between its submission and now.
      const submittedAtMs = parseSubmission(name)?.atMs ?? 0;
      kept.endedAtMs = Math.min(kept.endedAtMs, Math.max(writtenAtMs, submittedAtMs));
    }
    return names;
  }

  keep(name: string, endedAtMs = this.trustedClock.stampMs(), atMs = this.clock.uptimeMs()): void {
    this.forget(name);
    const number = parseSubmission(name)?.number;
    this.ended.set(name, { number, endedAtMs, atMs, bytes: 0, isInUse: number !== undefined });
  }

  /** Removes what has ended before `oldestMs` and is unused. Returns whether more is due. */
  expire(oldestMs: number, { inUse, live }: Pick<UseReply, 'inUse' | 'live'>): boolean {
    const nowMs = this.trustedClock.stampMs();
    let due = 0;
    for (const [name, kept] of this.ended) {
      const { number = -1, endedAtMs } = kept;
      // A clock that was ahead must not keep the directory until that time has come.
      kept.endedAtMs = Math.min(endedAtMs, nowMs);
      kept.isInUse = includesNumber(live, number);
      if (endedAtMs >= oldestMs || includesNumber(inUse, number)) continue;
      if (++due <= REMOVED_AT_ONCE) this.remove(name);
    }
    return due > REMOVED_AT_ONCE;
  }

  protected remove(name: string): void {
    this.forget(name);
    this.directories.remove(name);
  }

  protected forget(name: string): void {
    this.bytes -= this.ended.get(name)?.bytes ?? 0;
    this.ended.delete(name);
  }
}

export interface SandboxLimits {
  /** Bounds the agent's memory. */
  readonly countMax: number;
  /** Infinity, unless the operator has set a limit. */
  readonly bytesMax: number;
}

/** Adds what only sandboxes have: processes, readers, and limits on their count and size. */
export class SandboxGarbageCollector extends DirectoryCollector {
  private readonly processes: Processes;
  private readonly limits: SandboxLimits;
  private readonly fillers = new Set<string>();
  /** Empty without a limit on size. */
  private readonly unmeasured = new Set<string>();
  private measureAtMs = 0;

  constructor(processes: Processes, ports: Clocks, limits: SandboxLimits) {
    const directories: KeptDirectories = {
      list: () => processes.listSandboxes(),
      readEndMs: (sandbox) => processes.readSandboxEndMs?.(sandbox),
      remove: (sandbox) => processes.removeSandbox(sandbox),
    };
    super(directories, ports);
    this.processes = processes;
    this.limits = limits;
  }

  private get hasSizeLimit(): boolean {
    return Number.isFinite(this.limits.bytesMax);
  }

  override keep(name: string, endedAtMs?: number, atMs?: number): void {
    super.keep(name, endedAtMs, atMs);
    if (this.hasSizeLimit) this.unmeasured.add(name);
  }

  protected override forget(name: string): void {
    super.forget(name);
    this.unmeasured.delete(name);
  }

  /** Returns why no task may start, if the agent cannot keep another sandbox. */
  checkCount(): string | undefined {
    const { countMax } = this.limits;
    if (this.hasSizeLimit || this.ended.size < countMax) return undefined;
    return `it keeps the output of ${countMax} ended tasks, and has memory for no more: keep less output (the agent's --output-mib and --output-days)`;
  }

  /**
   * Kills orphans: processes that still run in adopted sandboxes because the journal was lost. Each
   * call checks one batch.
   */
  killOrphans(log: Logger): void {
    const { processes } = this;
    for (const sandbox of this.checkAdopted()) {
      const identity = processes.find(sandbox);
      // This is the usual case: nothing was started in the sandbox, or its processes have exited.
      if (identity === undefined || processes.usage(identity) === undefined) continue;
      log.warn('killing orphan process', { sandbox, process: identity });
      processes.signal(identity, 'SIGKILL');
    }
  }

  /** Returns the sandboxes of ended attempts. */
  names(): Iterable<string> {
    return this.ended.keys();
  }

  /** Records that a client is reading the sandbox's output. */
  markRead(sandbox: string): void {
    const kept = this.ended.get(sandbox);
    // Only ended attempts are listed here, and the client may be reading one that still runs.
    if (kept !== undefined) kept.readAtMs = this.clock.uptimeMs();
  }

  /** Records that the attempt is stopped because it would fill the disk. */
  markFiller(sandbox: string): void {
    this.fillers.add(sandbox);
  }

  /** Called periodically. Applies the operator's limit. */
  collect(isDiskLow: boolean): void {
    this.collectFillers(isDiskLow);
    if (!this.hasSizeLimit) return;
    this.measure();
    for (const sandbox of this.listSurplus().take(REMOVED_AT_ONCE)) this.remove(sandbox);
  }

  private measure(): void {
    if (this.clock.monotonicMs() < this.measureAtMs || this.unmeasured.size === 0) return;
    const names = [...this.unmeasured].slice(0, MEASURED_AT_ONCE);
    // No other measurement begins until this one has answered.
    this.measureAtMs = Number.POSITIVE_INFINITY;
    this.processes.measureSandboxes(names, (sizes) => {
      for (const name of names) {
        // The directory was removed while the measurement ran.
        if (!this.unmeasured.delete(name)) continue;
        const kept = this.ended.get(name)!;
        this.bytes -= kept.bytes;
        kept.bytes = sizes.get(name) ?? 0;
        this.bytes += kept.bytes;
      }
      this.measureAtMs =
        names.length === MEASURED_AT_ONCE ? 0 : this.clock.monotonicMs() + MEASURE_MS;
    });
  }

  /** Whether the sandbox of such an attempt is about to give its space back. */
  hasFiller(): boolean {
    return this.fillers.size > 0;
  }

  /** Rotation soon frees a filler's output. If its files have taken the space, they are removed. */
  private collectFillers(isDiskLow: boolean): void {
    const sinceMs = this.clock.uptimeMs() - FILLER_RETENTION_MS;
    for (const sandbox of this.fillers) {
      const kept = this.ended.get(sandbox);
      if (kept === undefined || kept.atMs > sinceMs) continue;
      this.fillers.delete(sandbox);
      if (isDiskLow) this.remove(sandbox);
      else if (this.hasSizeLimit) this.unmeasured.add(sandbox);
    }
  }

  /** The caller removes each sandbox before it takes the next. */
  private *listSurplus(): Generator<string> {
    const { countMax, bytesMax } = this.limits;
    // The size of the sandboxes that go next, once they are unused and have had their minimum
    // retention. No other sandbox is removed in their place.
    let deferredBytes = 0;
    const fits = () => this.bytes - deferredBytes <= bytesMax && this.ended.size <= countMax;
    if (fits()) return;
    const youngSinceMs = this.clock.uptimeMs() - MIN_RETENTION_MS;
    // A sandbox that alone exceeds the limit goes first, so that it does not evict all older ones.
    const classify = ({ bytes, isInUse }: Kept) =>
      bytes > bytesMax ? 'oversized' : isInUse ? 'inUse' : 'unused';
    for (const kind of ['oversized', 'unused'])
      for (const [sandbox, kept] of this.ended) {
        if (classify(kept) !== kind) continue;
        if (fits()) return;
        if (isUnused(kept, youngSinceMs)) yield sandbox;
        else deferredBytes += kept.bytes;
      }
    // The operator has chosen to delete output instead of stopping new tasks.
    yield* this.ended.keys().take(Math.max(0, this.ended.size - countMax));
  }
}
