/**
 * Reads the host's GPUs, disk and health check, periodically and on request, and derives the agent's
 * fault from the last reading (docs/design/scheduling.md#health-readings).
 */
import type { AgentFault } from '#protocol/cluster/cluster-api.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Ports, Timer } from '../../ports/actor.ts';
import type { GpuSample, HostReading, HostUsage } from '../../ports/host-usage.ts';
import type { Attempt } from '../model/attempt.ts';
import type { Gpu } from '../model/gpus.ts';
import type { AgentOptions } from '../model/options.ts';
import type { Status } from '../model/status.ts';
import type { SandboxGarbageCollector } from './sandbox-gc.ts';

const UNREAD = 'its first health check is still running';

export interface HostMonitorDeps extends Pick<Ports, 'clock' | 'log'> {
  readonly hostUsage?: HostUsage | undefined;
  readonly options: Pick<AgentOptions, 'gpus'>;
  readonly sandboxes: Pick<SandboxGarbageCollector, 'checkCount'>;
  readonly intervalMs: number;
  onReadingBegun(): void;
  onReading(): void;
}

export class HostMonitor {
  /**
   * Undefined until the first reading is complete, and always on a host with neither a health check
   * nor `nvidia-smi`. Its `gpus` is absent if the operator has only declared the GPUs.
   */
  reading: HostReading | undefined;
  fault: AgentFault | undefined;
  private readonly deps: HostMonitorDeps;
  private isReading = false;
  private diskError: string | undefined;
  /** The last one that has ended, with the monotonic time at which that was noticed. */
  private pastDiskError: { readonly reason: string; readonly untilMs: number } | undefined;
  /** It closes the host to new tasks, but is not the cause of a task's failure. */
  private headroomError: string | undefined;
  private timer: Timer | undefined;
  /** Counts the events that make all earlier readings stale. */
  private generation = 0;
  /** The generation in which `reading` began. */
  private readGeneration = 0;

  constructor(deps: HostMonitorDeps) {
    this.deps = deps;
  }

  /** Whether starts must wait for a reading, which is then in progress. */
  get isStale(): boolean {
    return this.readGeneration < this.generation;
  }

  start(): void {
    this.checkDisk();
    this.updateFault();
    this.invalidate();
    this.read();
  }

  /**
   * A task that has not succeeded may be the first sign of a dead GPU or a lost mount. The next
   * tasks would fail too, so starts wait for a new reading. A kill counts as well: in a job on
   * several hosts, the part on the bad host may hang until another part fails, and is then killed.
   */
  onEnded({ task, started }: Attempt, { state }: Status): void {
    // An attempt without `task` was rejected before its launch, which says nothing new about the
    // host.
    if (task === undefined || state === 'TASK_FINISHED') return;
    if (started !== undefined || state === 'TASK_FAILED') this.invalidate();
  }

  /** Begins a reading, unless one is in progress. Returns false if there is nothing to read. */
  read(): boolean {
    const { hostUsage, clock, intervalMs } = this.deps;
    if (hostUsage?.read === undefined) return false;
    if (this.isReading) return true;
    const { generation } = this;
    this.isReading = true;
    this.timer?.cancel();
    this.deps.onReadingBegun();
    hostUsage.read((reading) => {
      this.isReading = false;
      this.reading = reading;
      this.readGeneration = generation;
      this.timer = clock.after(intervalMs, () => this.read());
      this.updateFault();
      this.deps.onReading();
      // A task has failed while this reading ran, so the reading may predate the cause.
      if (this.isStale) this.read();
    });
    return true;
  }

  /** Returns whether the result has changed. */
  checkDisk(): boolean {
    const { clock, hostUsage, sandboxes } = this.deps;
    const before = this.diskError ?? this.headroomError;
    if (this.diskError !== undefined)
      this.pastDiskError = { reason: this.diskError, untilMs: clock.monotonicMs() };
    this.diskError = hostUsage?.checkDisk?.();
    this.headroomError = hostUsage?.checkHeadroom?.() ?? sandboxes.checkCount();
    const hasChanged = (this.diskError ?? this.headroomError) !== before;
    if (hasChanged) this.updateFault();
    return hasChanged;
  }

  /** Returns why no sandbox can be written now, or could be within the last `periodMs`. */
  findDiskError(periodMs: number): string | undefined {
    const { clock, hostUsage } = this.deps;
    const past = this.pastDiskError;
    const isRecent = past !== undefined && clock.monotonicMs() - past.untilMs < periodMs;
    return isRecent ? past.reason : (this.diskError ?? hostUsage?.checkDisk?.());
  }

  hasFailed({ id, parentId = id }: Gpu): boolean {
    return this.reading?.gpus?.samples.has(parentId) === false;
  }

  /** Returns the mean load and the total memory of the attempt's GPUs, if each reports them. */
  getGpuUsage({ task }: Attempt): { gpuLoadPercent?: number; gpuMemMiB?: number } | undefined {
    const samples = task?.gpus?.assigned.map(({ id }) => this.reading?.gpus?.samples.get(id));
    if (!samples?.length) return undefined;
    const sum = (field: keyof GpuSample) =>
      samples.every((sample) => sample?.[field] !== undefined)
        ? samples.reduce((total, sample) => total + sample![field]!, 0)
        : undefined;
    const [load, gpuMemMiB] = [sum('loadPercent'), sum('memMiB')];
    return {
      ...(load !== undefined && { gpuLoadPercent: Math.round(load / samples.length) }),
      ...(gpuMemMiB !== undefined && { gpuMemMiB }),
    };
  }

  private invalidate(): void {
    const { hostUsage, options } = this.deps;
    if (hostUsage?.read === undefined) return;
    if (!hostUsage.hasHealthCheck && !options.gpus?.own.length) return;
    this.generation += 1;
    this.read();
  }

  private updateFault(): void {
    const { clock, log, hostUsage } = this.deps;
    const isUnread = hostUsage?.hasHealthCheck && this.reading === undefined;
    const checkError =
      this.diskError ?? this.headroomError ?? (isUnread ? UNREAD : this.reading?.checkError);
    const scope = checkError === undefined ? 'gpus' : 'host';
    const reason = (checkError ?? this.explainGpuFault())?.slice(0, limits.agentReasonCharacters);
    if (reason === this.fault?.reason) return;
    const sinceMs = this.fault?.scope === scope ? this.fault.sinceMs : clock.wallMs();
    this.fault = reason === undefined ? undefined : { scope, reason, sinceMs };
    if (reason === undefined) log.info('host is healthy');
    else if (reason !== UNREAD) log.warn('resources withdrawn', { scope, reason });
  }

  private explainGpuFault(): string | undefined {
    const { gpus } = this.deps.options;
    if (gpus === undefined) return undefined;
    const error = this.reading?.gpus?.error;
    const failed = new Set(gpus.own.filter((gpu) => this.hasFailed(gpu)).map(({ index }) => index));
    if (failed.size > 0)
      return `GPU ${[...failed].join()} withdrawn: ${error ?? 'not listed by nvidia-smi'}`;
    const isOfAnotherAgent = gpus.own.length > 0 && gpus.all.some((gpu) => this.hasFailed(gpu));
    // The error is all that is known of a GPU that had failed before the agent started.
    return isOfAnotherAgent ? undefined : error;
  }
}
