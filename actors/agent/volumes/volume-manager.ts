/**
 * Manages the directories of volumes on this agent: creates them for the first task, measures them,
 * enforces their size while in use, and removes them on request.
 */

import { UNLIMITED_SIZE } from '#protocol/cluster/volume-usage.ts';
import { MIB } from '#protocol/core/units.ts';
import type { Clock, Logger, Timer } from '../../ports/actor.ts';
import type { LaunchFailure } from '../../ports/processes.ts';
import type { VolumeDirectories } from '../../ports/volume-directories.ts';
import { type Attempt, getKillGraceMs, isLive } from '../model/attempt.ts';
import type { AttemptControl } from '../model/attempt-control.ts';
import { getTaskAccount } from '../model/task.ts';
import { SHARED_PREFIX } from './task-volumes.ts';
import { VolumeReceiver } from './volume-receiver.ts';

const POLL_MS = 5_000;
const PREDECESSOR_POLL_MS = 100;
/**
 * Measuring many files is slow, so the pause is this multiple of the last measurement's duration.
 */
const PAUSE_FACTOR = 20;

export interface VolumeManagerDeps {
  readonly clock: Clock;
  readonly log: Logger;
  /**
   * The agent process always has this port. Without it, as in a test, a launch with volumes fails.
   */
  readonly directories: VolumeDirectories | undefined;
  readonly stop: AttemptControl['stop'];
}

export class VolumeManager {
  readonly receiver: VolumeReceiver;
  private readonly deps: VolumeManagerDeps;
  private readonly users = new Set<Attempt>();
  private readonly removing = new Set<string>();
  /** The last measured size per volume id. */
  private readonly bytesSeen = new Map<string, number>();
  /** The sizes in the master's last ping. A task's own record has the size at its launch. */
  private sizesMiB: Readonly<Record<string, number>> = {};
  private readonly usageMiB = new Map<string, number>();
  /** Volumes to measure once more, although no task uses them. */
  private readonly unmeasured = new Set<string>();
  /**
   * The recovered attempts, until the first ping. Their records have the sizes at their launch, and
   * a volume may have been enlarged since. We enforce no size for them until we know.
   */
  private awaitingSizes: readonly Attempt[] = [];
  private measureTimer: Timer | undefined;

  constructor(deps: VolumeManagerDeps) {
    this.deps = deps;
    this.receiver = new VolumeReceiver(deps.directories);
  }

  readonly getPath = (id: string): string => this.deps.directories?.getPath(id) ?? '';

  probe(id: string, done: (hasFiles: boolean) => void): void {
    this.deps.directories?.hasFiles(id, done);
  }

  admitted(attempt: Attempt): void {
    if (attempt.task?.volumes === undefined) return;
    this.users.add(attempt);
    this.scheduleMeasurement();
  }

  /** Takes the volumes' current sizes, and returns the usage of those that have been measured. */
  onPing(sizesMiB: Readonly<Record<string, number>> = {}): Record<string, number> {
    this.sizesMiB = sizesMiB;
    this.awaitingSizes = [];
    const usage = Object.keys(sizesMiB).flatMap((id) => {
      const usedMiB = this.usageMiB.get(id);
      // We have not measured this volume since our start, for example because no task uses it.
      if (usedMiB === undefined) this.unmeasured.add(id);
      return usedMiB === undefined ? [] : [[id, usedMiB] as const];
    });
    if (this.unmeasured.size > 0) this.scheduleMeasurement();
    return Object.fromEntries(usage);
  }

  onRemoved(attempt: Attempt): void {
    if (!this.users.delete(attempt)) return;
    const ids = getVolumeIds([attempt]);
    this.removeShared(ids);
    for (const id of ids) if (this.usageMiB.has(id)) this.unmeasured.add(id);
  }

  /** Called when all recovered attempts have been admitted. */
  recovered(): void {
    this.awaitingSizes = [...this.users];
    this.removeShared(this.deps.directories?.list() ?? []);
  }

  /**
   * Creates the attempt's volumes. Calls `ready` or `failed`; `ready` synchronously if it has none.
   */
  prepare(attempt: Attempt, ready: () => void, failed: (result: LaunchFailure) => void): void {
    const { directories, clock } = this.deps;
    const onCreated = (failure?: string) => {
      if (failure !== undefined) failed({ failure: `its volume could not be created: ${failure}` });
      else if (attempt.stopping !== undefined) failed({ failure: 'it was killed' });
      else ready();
    };
    if (!this.users.has(attempt)) ready();
    else if (directories === undefined)
      clock.after(0, () => onCreated('this agent does not support volumes'));
    else if (attempt.stopping === undefined && this.hasAbandonedPredecessor(attempt))
      clock.after(PREDECESSOR_POLL_MS, () => this.prepare(attempt, ready, failed));
    else {
      const missing = findMissing(attempt, directories);
      if (missing !== undefined) clock.after(0, () => failed(missing));
      else directories.create(getVolumeIds([attempt]), getTaskAccount(attempt.task!), onCreated);
    }
  }

  /**
   * After a partition, the master has replaced a task that this agent is only now stopping. Two
   * database servers must not use one directory meanwhile.
   */
  private hasAbandonedPredecessor(attempt: Attempt): boolean {
    // An attempt that was abandoned during its launch (`cancelling`) may still start a process.
    const abandoned = [...this.users]
      .filter((one) => one.stopping?.cause === 'abandoned' && isLive(one))
      .filter((one) => one.started !== undefined || one.lifecycle.matches('cancelling'));
    const used = getVolumeIds(abandoned);
    return getVolumeIds([attempt]).some((id) => used.includes(id));
  }

  /** Whether an attempt with the volume has not ended, even one that the master has given up. */
  isUsed(id: string): boolean {
    return getVolumeIds([...this.users].filter(isLive)).includes(id);
  }

  /**
   * `removed` is not called on a failure, or while an abandoned attempt or a copy still uses the
   * volume. The master retries.
   */
  remove(id: string, removed?: () => void): void {
    const { directories, log } = this.deps;
    if (this.removing.has(id) || this.isUsed(id) || !this.receiver.release(id)) return;
    this.removing.add(id);
    this.bytesSeen.delete(id);
    this.usageMiB.delete(id);
    directories?.remove(id, (failure) => {
      this.removing.delete(id);
      if (failure === undefined) removed?.();
      else log.warn('volume could not be removed', { volumeId: id, reason: failure });
    });
  }

  /** A volume with this prefix belongs to a group of tasks, and goes when none of them is live. */
  private removeShared(ids: readonly string[]): void {
    for (const id of ids) if (id.startsWith(SHARED_PREFIX)) this.remove(id);
  }

  private scheduleMeasurement(): void {
    const { clock, directories } = this.deps;
    if (directories !== undefined) this.measureTimer ??= clock.after(POLL_MS, () => this.measure());
  }

  private measure(): void {
    const { directories, clock } = this.deps;
    const users = [...this.users].filter(isLive);
    const used = getVolumeIds(users).filter((id) => !id.startsWith(SHARED_PREFIX));
    const ids = [...new Set([...used, ...this.unmeasured])];
    this.unmeasured.clear();
    if (ids.length === 0) {
      this.measureTimer = undefined;
      return;
    }
    const beganAtMs = clock.monotonicMs();
    directories?.measure(ids, (sizes) => {
      for (const attempt of users.filter(isLive)) this.enforceSize(attempt, sizes);
      for (const [id, bytes] of sizes) this.bytesSeen.set(id, bytes);
      for (const id of ids)
        this.usageMiB.set(id, Math.round((10 * (sizes.get(id) ?? 0)) / MIB) / 10);
      // A stopping attempt may write more after this measurement. That would look like growth by
      // the next task on the volume, and kill it. With infinity, the next measurement only sets a
      // new base.
      for (const id of getVolumeIds(users.filter(({ stopping }) => stopping)))
        this.bytesSeen.set(id, Number.POSITIVE_INFINITY);
      const pauseMs = Math.max(POLL_MS, PAUSE_FACTOR * (clock.monotonicMs() - beganAtMs));
      this.measureTimer = clock.after(pauseMs, () => this.measure());
    });
  }

  /**
   * Kills a task only if the volume is over its size and growing, so that a cleanup task can use an
   * overfull volume.
   */
  private enforceSize(attempt: Attempt, sizes: ReadonlyMap<string, number>): void {
    if (this.awaitingSizes.includes(attempt)) return;
    for (const { id, name, sizeMiB: launchedMiB = 0 } of attempt.task!.volumes!) {
      const sizeMiB = Math.max(launchedMiB, this.sizesMiB[id] ?? 0);
      // The limit may have been lifted since the launch.
      if ((this.sizesMiB[id] ?? launchedMiB) === UNLIMITED_SIZE) continue;
      const bytes = sizes.get(id) ?? 0;
      if (bytes <= Math.max(sizeMiB * MIB, this.bytesSeen.get(id) ?? 0)) continue;
      this.deps.stop(attempt, 'failed', getKillGraceMs(attempt), {
        state: 'TASK_FAILED',
        reason: 'REASON_CONTAINER_LIMITATION_DISK',
        message: `The volume ${name} is full: it has grown to ${Math.ceil(bytes / MIB)} MiB, and its size is ${sizeMiB} MiB. Remove files from it, or increase its size`,
      });
    }
  }
}

function findMissing({ task }: Attempt, directories: VolumeDirectories): LaunchFailure | undefined {
  const expected = task!.volumes!.filter(({ mustExist }) => mustExist);
  const present = expected.length > 0 ? directories.list() : [];
  const missing = expected.filter(({ id }) => !present.includes(id));
  if (missing.length === 0) return undefined;
  const { name, directory } = missing[0]!;
  const failure = `the volume ${name} is lost: its directory ${directory} is missing`;
  return { failure, missingVolumes: missing.map(({ id }) => id) };
}

function getVolumeIds(attempts: readonly Attempt[]): readonly string[] {
  return [...new Set(attempts.flatMap(({ task }) => task!.volumes!.map(({ id }) => id)))];
}
