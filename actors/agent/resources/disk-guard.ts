/**
 * Stops the attempts that are about to fill the agent's disk, which the journal, the other tasks and
 * often a coord need too. Free space is cheap to read and sandboxes are not, so they are measured
 * only while space is low or falls fast.
 *
 * Size alone proves nothing: a large task may write little while another program fills the disk.
 * So an attempt is stopped only for its measured growth.
 */

import { GIB, MIB } from '#protocol/core/units.ts';
import type { Clock, Timer } from '../../ports/actor.ts';
import type { Processes } from '../../ports/processes.ts';
import type { DiskSpace, TaskFiles } from '../../ports/task-files.ts';
import type { AttemptManager } from '../attempts/attempt-manager.ts';
import { type Attempt, isLive } from '../model/attempt.ts';
import { getDiskLimit } from './disk-limits.ts';
import type { SandboxGarbageCollector } from './sandbox-gc.ts';

/** The next check comes before a writer of this speed could use up the free space. */
const FASTEST_BYTES_PER_MS: number = 4 * MIB;
const CHECK_MIN_MS: number = 50;
/** A later check is left to the agent's housekeeping. */
const CHECK_MAX_MS: number = 1_000;
/** Measuring begins this long before space would be low at the present rate. */
const MEASURE_AHEAD_MS: number = 5_000;
/** It begins at least this far ahead, because a burst could fill a small disk before it has a size. */
const MEASURE_AHEAD_BYTES: number = GIB;
/** The time that it takes to check again, to measure and to stop a writer. */
const STOP_AHEAD_MS: number = 150;
/** With less than this share of the headroom, there is no time to stop one writer after another. */
const LAST_SHARE: number = 1 / 4;
/** The sandboxes are measured again when this share of the free space is gone, or after this time. */
const MEASURE_AFTER_SHARE: number = 1 / 8;
const MEASURE_AFTER_MS: number = 60_000;
/** With less free space than this, the disk is full. The agent's reserve is smaller. */
const FULL_BYTES: number = 8 * MIB;
/** A full disk shows no change, although the last measurement may have missed its cause. */
const MEASURE_FULL_AFTER_MS: number = 5_000;
/** At its first measurement, all that an attempt of this age has written counts as growth. */
const NEW_MS: number = 10_000;
/** Enough of a stopped attempt's output to show what it was doing. */
const KEPT_OUTPUT_BYTES: number = MIB;

export interface DiskGuardDeps {
  readonly clock: Clock;
  readonly processes: Processes;
  readonly files?: TaskFiles | undefined;
  readonly attempts: AttemptManager;
  readonly sandboxes: SandboxGarbageCollector;
}

interface Reading {
  readonly atMs: number;
  readonly freeBytes: number;
  /** How fast free space has fallen since the previous reading. */
  readonly bytesPerMs: number;
}

interface SandboxSize {
  readonly bytes: number;
  /** The growth since the previous measurement, or the last one of a disk that was not full. */
  readonly grownBytes: number;
  /** The growth since space began to run low. */
  readonly takenBytes: number;
}

interface Measurement extends Reading {
  /** The size of each running attempt's sandbox. Undefined if there was no need to measure. */
  readonly sizes?: ReadonlyMap<Attempt, SandboxSize>;
  /** The free space at the start of the time that `grownBytes` covers. */
  readonly startFreeBytes?: number;
}

export class DiskGuard {
  private readonly deps: DiskGuardDeps;
  private reading: Reading | undefined;
  private measured: Measurement | undefined;
  private isMeasuring: boolean = false;
  private timer: Timer | undefined;
  private attemptCount: number = 0;

  constructor(deps: DiskGuardDeps) {
    this.deps = deps;
  }

  /** Called periodically, and repeats itself sooner while little space is free. */
  check(): void {
    const { clock, files, attempts } = this.deps;
    this.stop();
    const space = files?.measureDisk();
    if (space === undefined) return;
    const [atMs, { freeBytes }] = [clock.monotonicMs(), space];
    const before = this.reading ?? { atMs, freeBytes, bytesPerMs: 0 };
    const bytesPerMs =
      Math.max(0, before.freeBytes - freeBytes) / Math.max(CHECK_MIN_MS, atMs - before.atMs);
    const reading: Reading = { atMs, freeBytes, bytesPerMs };
    this.reading = reading;
    const spareBytes = freeBytes - space.headroomBytes;
    const delayMs = Math.max(CHECK_MIN_MS, spareBytes / FASTEST_BYTES_PER_MS);
    if (attempts.size > 0 && delayMs < CHECK_MAX_MS)
      this.timer = clock.after(Math.ceil(delayMs), () => this.check());
    if (this.isMeasuring) return;
    // One jump, as when a task preallocates a file, says nothing about what follows.
    const steadyBytesPerMs = Math.min(bytesPerMs, before.bytesPerMs);
    const aheadBytes = Math.max(MEASURE_AHEAD_BYTES, bytesPerMs * MEASURE_AHEAD_MS);
    if (freeBytes - aheadBytes >= space.lowBytes) this.measured = reading;
    else if (this.isMeasurementDue(reading)) this.measure(reading, steadyBytesPerMs);
  }

  /** Checks before a launch, so that the new attempt is compared only with what is lost after it. */
  endTurn(): void {
    const { size } = this.deps.attempts;
    if (size > this.attemptCount) this.check();
    this.attemptCount = size;
  }

  stop(): void {
    this.timer?.cancel();
  }

  private isMeasurementDue(reading: Reading): boolean {
    const [{ measured }, { atMs, freeBytes }] = [this, reading];
    const afterMs = isFull(reading) ? MEASURE_FULL_AFTER_MS : MEASURE_AFTER_MS;
    if (measured?.sizes === undefined || atMs - measured.atMs >= afterMs) return true;
    const stepBytes = Math.max(MIB, measured.freeBytes * MEASURE_AFTER_SHARE);
    return Math.abs(measured.freeBytes - freeBytes) >= stepBytes;
  }

  private measure(reading: Reading, bytesPerMs: number): void {
    const { processes, attempts, files } = this.deps;
    const running = [...attempts.live()].filter(({ started }) => started !== undefined);
    const onMeasured = (bytes: ReadonlyMap<string, number>): void => {
      const before: Measurement = this.measured ?? reading;
      const sizes = new Map<Attempt, SandboxSize>();
      for (const attempt of running) {
        const size = bytes.get(attempt.attemptId);
        if (size !== undefined) sizes.set(attempt, this.compare(attempt, size, before));
      }
      const startFreeBytes = (isFull(before) && before.startFreeBytes) || before.freeBytes;
      // On a busy host, the sizes are much later than the reading. What they already include must
      // not count again at the next measurement, as space that something else has taken.
      const { freeBytes } = files!.measureDisk() ?? reading;
      this.measured = { ...reading, freeBytes, sizes, startFreeBytes };
      this.isMeasuring = false;
      this.stopFillers(sizes, startFreeBytes - reading.freeBytes, bytesPerMs);
    };
    this.isMeasuring = true;
    const names = running.map(({ attemptId }) => attemptId);
    if (names.length === 0) onMeasured(new Map());
    else processes.measureSandboxes(names, onMeasured);
  }

  private compare(attempt: Attempt, bytes: number, before: Measurement): SandboxSize {
    const { clock, attempts } = this.deps;
    const isNew = attempts.runner.getAgeMs(attempt) <= clock.monotonicMs() - before.atMs + NEW_MS;
    const initial: SandboxSize = { bytes: isNew ? 0 : bytes, grownBytes: 0, takenBytes: 0 };
    const previous = before.sizes?.get(attempt) ?? initial;
    const change = bytes - previous.bytes;
    return {
      bytes,
      grownBytes: Math.max(0, (isFull(before) ? previous.grownBytes : 0) + change),
      takenBytes: Math.max(0, previous.takenBytes + change),
    };
  }

  /** `lostBytes` is how much free space the disk has lost in the time that `grownBytes` covers. */
  private stopFillers(
    sizes: ReadonlyMap<Attempt, SandboxSize>,
    lostBytes: number,
    bytesPerMs: number,
  ): void {
    const { files, sandboxes } = this.deps;
    const space = files!.measureDisk();
    if (space === undefined) return;
    const expectedBytes = space.freeBytes - bytesPerMs * STOP_AHEAD_MS;
    // The headroom of a small disk may be gone before the next check. Otherwise it is used first.
    if (space.freeBytes >= space.headroomBytes && expectedBytes > 0) return;
    const fillers = findFillers(sizes, lostBytes, space.freeBytes);
    // The space that one filler gives back may be enough for the others.
    if (expectedBytes >= space.headroomBytes * LAST_SHARE)
      fillers.splice(sandboxes.hasFiller() ? 0 : 1);
    for (const [attempt, { bytes }] of fillers) this.stopFiller(attempt, bytes, space);
  }

  private stopFiller(attempt: Attempt, bytes: number, { freeBytes }: DiskSpace): void {
    const { attempts, files, sandboxes } = this.deps;
    // The space must return at once, because the next element of an array may do the same.
    files!.rotation.start(attempt.attemptId, KEPT_OUTPUT_BYTES);
    sandboxes.markFiller(attempt.attemptId);
    attempts.runner.stop(attempt, 'failed', 0, {
      state: 'TASK_FAILED',
      reason: 'REASON_CONTAINER_LIMITATION_DISK',
      message: `It would have filled its agent's disk: its sandbox took ${Math.ceil(bytes / MIB)} MiB, output included, and ${Math.floor(freeBytes / MIB)} MiB were left. Only the end of its output is kept; request the space (--disk), or write to another disk (-o FILE)`,
    });
  }
}

/**
 * Returns the attempts that grow about as fast as any, and have taken more than is left, fastest
 * first. Returns none if most of the space has gone elsewhere.
 */
function findFillers(
  sizes: ReadonlyMap<Attempt, SandboxSize>,
  lostBytes: number,
  freeBytes: number,
): [Attempt, SandboxSize][] {
  const growing = [...sizes]
    .filter(([attempt]) => isLive(attempt) && !attempt.lifecycle.matches('finalizing'))
    .sort(([, a], [, b]) => b.grownBytes - a.grownBytes);
  const totalBytes = growing.reduce((sum, [, { grownBytes }]) => sum + grownBytes, 0);
  if (lostBytes <= 0 || totalBytes < lostBytes / 2) return [];
  return growing.filter(
    ([attempt, { bytes, grownBytes, takenBytes }]) =>
      grownBytes >= growing[0]![1].grownBytes / 2 &&
      Math.min(takenBytes, getUnrequestedBytes(attempt, bytes)) > Math.max(MIB, freeBytes),
  );
}

/** Nothing can grow on a full disk, so the growth that has filled it keeps counting. */
function isFull({ freeBytes }: Reading): boolean {
  return freeBytes < FULL_BYTES;
}

function getUnrequestedBytes(attempt: Attempt, bytes: number): number {
  return Math.max(0, bytes - getDiskLimit(attempt) * MIB);
}
