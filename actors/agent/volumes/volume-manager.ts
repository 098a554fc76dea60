/**
 * Manages the directories of volumes on this agent: creates them for the first task, enforces their
 * size while in use, and removes them on request.
 */

import type { Clock, Logger, Timer } from '../../ports/actor.ts';
import type { LaunchFailure } from '../../ports/processes.ts';
import type { VolumeDirectories } from '../../ports/volume-directories.ts';
import { type Attempt, getKillGraceMs, isLive } from '../model/attempt.ts';
import type { AttemptControl } from '../model/attempt-control.ts';
import { SHARED_PREFIX } from './task-volumes.ts';

const MIB = 1024 * 1024;
const POLL_MS = 5_000;
/**
 * Measuring many files is slow, so the pause is this multiple of the last measurement's duration.
 */
const PAUSE_FACTOR = 20;

export interface VolumeManagerDeps {
  readonly clock: Clock;
  readonly log: Logger;
  readonly directories: VolumeDirectories | undefined;
  readonly stop: AttemptControl['stop'];
}

export class VolumeManager {
  private readonly deps: VolumeManagerDeps;
  private readonly users = new Set<Attempt>();
  private readonly removing = new Set<string>();
  /** The last measured size per volume id. */
  private readonly bytesSeen = new Map<string, number>();
  private measureTimer: Timer | undefined;

  constructor(deps: VolumeManagerDeps) {
    this.deps = deps;
  }

  readonly getPath = (id: string): string => this.deps.directories?.getPath(id) ?? '';

  admitted(attempt: Attempt): void {
    if (attempt.task?.volumes === undefined) return;
    this.users.add(attempt);
    this.measureTimer ??= this.deps.clock.after(POLL_MS, () => this.measure());
  }

  onRemoved(attempt: Attempt): void {
    if (this.users.delete(attempt)) this.removeShared(getVolumeIds([attempt]));
  }

  /** Called when all recovered attempts have been admitted. */
  recovered(): void {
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
    else directories.create(getVolumeIds([attempt]), attempt.task!.info.command!.user, onCreated);
  }

  /**
   * `removed` is not called on a failure, or while an abandoned attempt still uses the volume. The
   * master retries.
   */
  remove(id: string, removed?: () => void): void {
    const { directories, log } = this.deps;
    if (this.removing.has(id) || getVolumeIds([...this.users].filter(isLive)).includes(id)) return;
    this.removing.add(id);
    this.bytesSeen.delete(id);
    directories?.remove(id, (failure) => {
      this.removing.delete(id);
      if (failure === undefined) removed?.();
      else log.warn('volume could not be removed', { volumeId: id, reason: failure });
    });
  }

  private removeShared(ids: readonly string[]): void {
    for (const id of ids) if (id.startsWith(SHARED_PREFIX)) this.remove(id);
  }

  private measure(): void {
    const { directories, clock } = this.deps;
    const users = [...this.users].filter(isLive);
    const ids = getVolumeIds(users).filter((id) => !id.startsWith(SHARED_PREFIX));
    if (ids.length === 0) {
      this.measureTimer = undefined;
      return;
    }
    const beganAtMs = clock.monotonicMs();
    directories?.measure(ids, (sizes) => {
      for (const attempt of users.filter(isLive)) this.enforceSize(attempt, sizes);
      for (const [id, bytes] of sizes) this.bytesSeen.set(id, bytes);
      // Data that a stopping attempt still writes does not count as growth for the next task.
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
    for (const { id, name, sizeMiB = 0 } of attempt.task!.volumes!) {
      const bytes = sizes.get(id) ?? 0;
      if (bytes <= Math.max(sizeMiB * MIB, this.bytesSeen.get(id) ?? 0)) continue;
      this.deps.stop(attempt, 'failed', getKillGraceMs(attempt), {
        state: 'TASK_FAILED',
        reason: 'REASON_CONTAINER_LIMITATION_DISK',
        message: `The volume ${name} has grown to ${Math.ceil(bytes / MIB)} MiB, and its size is ${sizeMiB} MiB: remove files from it, or use a larger one`,
      });
    }
  }
}

function getVolumeIds(attempts: readonly Attempt[]): readonly string[] {
  return [...new Set(attempts.flatMap(({ task }) => task!.volumes!.map(({ id }) => id)))];
}
