/**
 * Implements the OutputRotation port: sends rotator.pl the sandboxes to watch, and the offsets that
 * readers still need. The rotator drops all but the end of a task's stdout and stderr. A *hold*
 * makes it keep more, from the offset of the slowest reader on.
 */

import { type ChildProcess, spawn } from 'node:child_process';
import { constants, lstatSync } from 'node:fs';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import type { Logger } from '#actors/ports/actor.ts';
import type { OutputRotation } from '#actors/ports/task-files.ts';
import { lowerPriority } from '../../basics/cpu-priority.ts';
import { measureDiskSpace } from '../host/disk-space.ts';
import { findProgram } from '../linux/programs.ts';
import { getWorkDirectory } from '../sandbox/layout.ts';
import { ReaderOffsets } from './reader-offsets.ts';

const FALLOCATE: Partial<Record<NodeJS.Architecture, number>> = {
  x64: 285,
  ppc64: 309,
  s390x: 314,
};
const FALLOCATE_GENERIC = 47;
const streams = ['stdout', 'stderr'] as const;
type Stream = (typeof streams)[number];
const TICK_MS = 500;
/** How long output is retained for an inactive reader; longer than a leader election. */
const READER_TIMEOUT_MS = 15_000;
/** The same for a reader that follows the output, whose destination may be slow. */
const FOLLOWER_TIMEOUT_MS = 120_000;
/** How long output is retained for readers that start when the attempt ends. */
const LATE_READER_MS = 2_000;
/**
 * The share of spare disk space that one stream may retain for its readers. Spare space shrinks as
 * retention grows, so many streams cannot fill the disk.
 */
const HELD_SHARE = 1 / 4;

export interface RotationOptions {
  readonly sandboxes: string;
  /** The bytes to keep of each stream. */
  readonly keepBytes: number;
  readonly log: Logger;
}

interface Readers extends Record<Stream, ReaderOffsets> {
  timeoutMs: number;
}

export class OutputRotator implements OutputRotation {
  private readonly options: RotationOptions;
  /** `ended` marks a finished attempt whose excess output is retained for a reader. */
  private readonly watched = new Map<string, 'running' | 'ended'>();
  private readonly readers = new Map<string, Readers>();
  private rotator: ChildProcess | undefined;
  private timer: NodeJS.Timeout | undefined;
  private isClosed = false;

  constructor(options: RotationOptions) {
    this.options = options;
  }

  /** Retains the output of recovered attempts, because their readers will reconnect. */
  recover(attemptIds: readonly string[]): void {
    for (const attemptId of attemptIds)
      if (streams.some((stream) => this.getSize(attemptId, stream) > 0))
        this.retainForReaders(attemptId, READER_TIMEOUT_MS);
  }

  started(attemptId: string): void {
    this.watched.set(attemptId, 'running');
    this.send(this.formatWatch(attemptId));
  }

  ended(attemptId: string): ReturnType<OutputRotation['ended']> {
    const stdoutBytes = this.getSize(attemptId, 'stdout');
    const stderrBytes = this.getSize(attemptId, 'stderr');
    if (Math.max(stdoutBytes, stderrBytes) > this.options.keepBytes) {
      this.watched.set(attemptId, 'ended');
      if (!this.readers.has(attemptId)) this.retainForReaders(attemptId, LATE_READER_MS);
    } else {
      this.watched.delete(attemptId);
      this.readers.delete(attemptId);
      this.send(`forget ${attemptId}\n`);
    }
    return { stdoutBytes, stderrBytes };
  }

  followed(attemptId: string): void {
    this.retainForReaders(attemptId, FOLLOWER_TIMEOUT_MS);
    if (this.watched.has(attemptId)) this.send(this.formatHolds(attemptId));
  }

  read(attemptId: string, stream: Stream, offset: number): void {
    // The attempt has not started, or has ended and is no longer rotated, so nothing needs a hold.
    if (!this.watched.has(attemptId)) return;
    const readers = this.getReaders(attemptId);
    readers[stream].advance(offset, performance.now() + readers.timeoutMs);
  }

  /** The rotator keeps running for the attempts that are still alive. */
  close(): void {
    this.isClosed = true;
    clearTimeout(this.timer);
    if (this.watched.size === 0) this.rotator?.kill();
    for (const [attemptId, state] of this.watched)
      if (state === 'ended') this.send(`forget ${attemptId}\n`);
    this.rotator?.stdin?.end();
  }

  private retainForReaders(attemptId: string, timeoutMs: number): void {
    const readers = this.getReaders(attemptId);
    const nowMs = performance.now();
    readers.timeoutMs = Math.max(readers.timeoutMs, timeoutMs);
    for (const stream of streams)
      if (readers[stream].findSlowest(nowMs) === undefined)
        readers[stream].advance(0, nowMs + timeoutMs);
  }

  private getReaders(attemptId: string): Readers {
    if (!this.readers.has(attemptId))
      this.readers.set(attemptId, {
        stdout: new ReaderOffsets(),
        stderr: new ReaderOffsets(),
        timeoutMs: READER_TIMEOUT_MS,
      });
    this.arm();
    return this.readers.get(attemptId)!;
  }

  private arm(): void {
    if (!this.isClosed) this.timer ??= setTimeout(() => this.tick(), TICK_MS).unref();
  }

  private tick(): void {
    this.timer = undefined;
    const [nowMs, heldBytes] = [performance.now(), this.heldBytesMax()];
    let lines = '';
    for (const [attemptId, readers] of this.readers) {
      const state = this.watched.get(attemptId);
      if (state !== undefined) lines += this.formatHolds(attemptId, heldBytes);
      if (streams.some((stream) => readers[stream].findSlowest(nowMs) !== undefined)) continue;
      this.readers.delete(attemptId);
      if (state !== 'ended') continue;
      this.watched.delete(attemptId);
      lines += `finish ${attemptId}\n`;
    }
    // Even without lines, `send` starts a new rotator if the last one has died.
    if (lines !== '' || this.watched.size > 0) this.send(lines);
    if (this.readers.size > 0) this.arm();
  }

  private formatWatch(attemptId: string): string {
    return `${this.readers.has(attemptId) ? this.formatHolds(attemptId) : ''}watch ${attemptId} ${this.heldBytesMax()}\n`;
  }

  private formatHolds(attemptId: string, heldBytes = this.heldBytesMax()): string {
    const formatLine = (stream: Stream) => {
      const offset = this.readers.get(attemptId)![stream].findSlowest(performance.now());
      return offset === undefined
        ? `release ${attemptId} ${stream}\n`
        : `hold ${attemptId} ${stream} ${offset} ${heldBytes}\n`;
    };
    return streams.map(formatLine).join('');
  }

  private heldBytesMax(): number {
    try {
      return Math.floor(measureDiskSpace(this.options.sandboxes).spareBytes * HELD_SHARE);
    } catch {
      // The sandbox directory is gone, so there is nothing to retain.
      return 0;
    }
  }

  private getSize(attemptId: string, stream: Stream): number {
    const path = `${getWorkDirectory(`${this.options.sandboxes}/${attemptId}`)}/${stream}`;
    try {
      return lstatSync(path, { throwIfNoEntry: false })?.size ?? 0;
    } catch {
      // The task has made its directory inaccessible.
      return 0;
    }
  }

  private send(lines: string): void {
    try {
      if (!this.isClosed) this.rotator ??= this.start();
      this.rotator?.stdin?.write(lines);
    } catch (error) {
      this.onRotatorExit((error as Error).message);
    }
  }

  private start(): ChildProcess {
    const { sandboxes, keepBytes, log } = this.options;
    const rotator = spawn(findProgram('perl'), [join(import.meta.dirname, 'rotator.pl')], {
      cwd: '/',
      detached: true,
      stdio: ['pipe', 'pipe', 'ignore'],
      env: {
        SANDBOXES: sandboxes,
        CLAIM: `${sandboxes}.rotator`,
        O_NOFOLLOW: String(constants.O_NOFOLLOW),
        KEEP_BYTES: String(keepBytes),
        FALLOCATE: String(FALLOCATE[process.arch] ?? FALLOCATE_GENERIC),
      },
    });
    lowerPriority(rotator);
    rotator.on('error', (error) => this.onRotatorExit(error.message));
    rotator
      .on('exit', (status, signal) => this.onRotatorExit(`it exited with ${signal ?? status}`))
      .unref();
    (rotator.stdout as Socket).unref().on('data', (reason) =>
      log.warn('task output is not rotated: the file system cannot punch holes', {
        reason: `${reason}`,
      }),
    );
    (rotator.stdin as Socket).unref().on('error', () => undefined); // 'exit' follows
    rotator.stdin!.write([...this.watched.keys()].map((id) => this.formatWatch(id)).join(''));
    return rotator;
  }

  private onRotatorExit(reason: string): void {
    this.rotator = undefined;
    if (!this.isClosed) this.options.log.warn('restarting the output rotator', { reason });
    this.arm();
  }
}
