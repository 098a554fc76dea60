/** The directories of volumes on this agent: made for the first task, held to their size while in use, removed on order. */
import type { Clock, Logger, Timer } from '../../../ports/actor.ts';
import type { LaunchFailure } from '../../../ports/processes.ts';
import type { VolumeDirectories } from '../../../ports/volume-directories.ts';
import { type Attempt, isLive, killGraceMsOf } from '../../attempts/attempt.ts';
import type { Execution } from '../../attempts/execution.ts';
import { SHARED_PREFIX } from './given.ts';

const MIB = 1024 * 1024;
const LOOK_MS = 5_000;
/** A million files take long to count: the pause is so many times the last look. */
const PAUSE_FACTOR = 20;

export interface VolumesDeps {
  readonly clock: Clock;
  readonly log: Logger;
  readonly directories: VolumeDirectories | undefined;
  readonly stop: Execution['stop'];
}

export class Volumes {
  private readonly deps: VolumesDeps;
  private readonly users = new Set<Attempt>();
  private readonly removing = new Set<string>();
  /** By id, at the last look. */
  private readonly bytesSeen = new Map<string, number>();
  private look: Timer | undefined;

  constructor(deps: VolumesDeps) {
    this.deps = deps;
  }

  readonly pathOf = (id: string): string => this.deps.directories?.pathOf(id) ?? '';

  admitted(attempt: Attempt): void {
    if (attempt.task?.volumes === undefined) return;
    this.users.add(attempt);
    this.look ??= this.deps.clock.after(LOOK_MS, () => this.measure());
  }

  forgotten(attempt: Attempt): void {
    if (this.users.delete(attempt)) this.removeShared(idsOf([attempt]));
  }

  /** All attempts of the former run are admitted. */
  recovered(): void {
    this.removeShared(this.deps.directories?.list() ?? []);
  }

  /** Calls one of the two; `ready` at once where it has no volume. */
  prepare(attempt: Attempt, ready: () => void, failed: (result: LaunchFailure) => void): void {
    const { directories, clock } = this.deps;
    const made = (failure?: string) => {
      if (failure !== undefined) failed({ failure: `its volume could not be made: ${failure}` });
      else if (attempt.stopping !== undefined) failed({ failure: 'it was killed' });
      else ready();
    };
    if (!this.users.has(attempt)) ready();
    else if (directories === undefined) clock.after(0, () => made('this agent keeps none'));
    else directories.make(idsOf([attempt]), attempt.task!.info.command!.user, made);
  }

  /** Without `removed` where it fails, or an attempt that was given up still runs in it: the order comes again. */
  remove(id: string, removed?: () => void): void {
    const { directories, log } = this.deps;
    if (this.removing.has(id) || idsOf([...this.users].filter(isLive)).includes(id)) return;
    this.removing.add(id);
    this.bytesSeen.delete(id);
    directories?.remove(id, (failure) => {
      this.removing.delete(id);
      if (failure === undefined) removed?.();
      else log.warn('volume could not be removed', { volumeId: id, why: failure });
    });
  }

  private removeShared(ids: readonly string[]): void {
    for (const id of ids) if (id.startsWith(SHARED_PREFIX)) this.remove(id);
  }

  private measure(): void {
    const { directories, clock } = this.deps;
    const users = [...this.users].filter(isLive);
    const ids = idsOf(users).filter((id) => !id.startsWith(SHARED_PREFIX));
    if (ids.length === 0) {
      this.look = undefined;
      return;
    }
    const beganAtMs = clock.monotonicMs();
    directories?.measure(ids, (sizes) => {
      for (const attempt of users.filter(isLive)) this.judge(attempt, sizes);
      for (const [id, bytes] of sizes) this.bytesSeen.set(id, bytes);
      // What they write until they are gone is not held against the next one.
      for (const id of idsOf(users.filter(({ stopping }) => stopping)))
        this.bytesSeen.set(id, Number.POSITIVE_INFINITY);
      const pauseMs = Math.max(LOOK_MS, PAUSE_FACTOR * (clock.monotonicMs() - beganAtMs));
      this.look = clock.after(pauseMs, () => this.measure());
    });
  }

  /** Only one that grows: a volume that is too full must be open to the task that tidies it up. */
  private judge(attempt: Attempt, sizes: ReadonlyMap<string, number>): void {
    for (const { id, name, sizeMiB = 0 } of attempt.task!.volumes!) {
      const bytes = sizes.get(id) ?? 0;
      if (bytes <= Math.max(sizeMiB * MIB, this.bytesSeen.get(id) ?? 0)) continue;
      this.deps.stop(attempt, 'failed', killGraceMsOf(attempt), {
        state: 'TASK_FAILED',
        reason: 'REASON_CONTAINER_LIMITATION_DISK',
        message: `The volume ${name} has grown to ${Math.ceil(bytes / MIB)} MiB, and its size is ${sizeMiB} MiB: remove files from it, or use a larger one`,
      });
    }
  }
}

function idsOf(attempts: readonly Attempt[]): readonly string[] {
  return [...new Set(attempts.flatMap(({ task }) => task!.volumes!.map(({ id }) => id)))];
}
