/**
 * Serves the output of attempts: reads ranges for the master and, while a follower holds a lease,
 * publishes new output in chunks of limited size at a limited rate.
 */

import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { countCompleteUtf8Bytes, encode, toJsonData } from '#protocol/core/codec.ts';
import type { AttemptId, TaskId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import { createSubjects, type Subjects } from '#protocol/nats/subjects.ts';
import type { OutputName } from '#protocol/tasks/spec/process-settings.ts';
import type { OutputChunk } from '#protocol/tasks/task-views.ts';
import type { Ports, Timer } from '../../ports/actor.ts';
import type { Processes } from '../../ports/processes.ts';

/** Chunks per stream and poll. Faster output is published later. */
const CHUNKS_PER_POLL = 4;
/** Each followed attempt costs two file reads, ten times a second. */
const FOLLOWED_MAX = 200;
/** The poll interval for interactive terminals. */
const INTERACTIVE_POLL_MS = 15;
const streams = ['stdout', 'stderr'] as const;
type Stream = (typeof streams)[number];

export interface OutputStreamerDeps extends Pick<Ports, 'clock' | 'transport'> {
  readonly processes: Processes;
  readonly cluster: string;
  readonly followIntervalMs: number;
  /**
   * Resolves an id that may stand for the latest attempt of a task
   * (protocol/frameworks/latest-attempt.ts).
   */
  readonly find: (requested: AttemptId) => AttemptId;
  /** Called when a client reads the attempt's output. */
  readonly onRead: (attemptId: AttemptId) => void;
  readonly knows: (attemptId: AttemptId) => boolean;
  readonly isLive: (attemptId: AttemptId) => boolean;
}

interface Followed {
  readonly taskId: TaskId;
  /** The lease of each following user. */
  readonly leases: Map<string, { readonly subjects: Subjects; readonly endsMs: number }>;
  readonly offsets: Record<Stream, number>;
}

export class OutputStreamer {
  private readonly options: OutputStreamerDeps;
  private readonly followed = new Map<AttemptId, Followed>();
  private readonly interactive = new Set<AttemptId>();
  private timer: Timer | undefined;
  private interactiveTimer: Timer | undefined;

  constructor(options: OutputStreamerDeps) {
    this.options = options;
  }

  read(
    requested: AttemptId,
    stream: OutputName,
    offset: number,
    length: number,
  ): { found: boolean; data: Uint8Array; offset: number; size: number; mayHaveGap?: true } {
    const attemptId = this.options.find(requested);
    const bounded = Math.min(length, limits.outputChunkBytes);
    const piece = this.options.processes.readOutput(attemptId, stream, offset, bounded);
    // There is no piece if the file does not exist: the attempt is unknown or has not started, or
    // its sandbox was removed. `from` is set if rotation has dropped the bytes at `offset`.
    const from = piece?.from ?? offset;
    this.options.onRead(attemptId);
    const mayHaveGap =
      piece && stream !== 'report' && this.options.processes.mayLackOutput?.(attemptId);
    return {
      found: piece !== undefined || this.options.knows(attemptId),
      data: piece === undefined ? new Uint8Array(0) : textPiece(piece, from),
      offset: from,
      size: piece?.size ?? 0,
      ...(mayHaveGap && { mayHaveGap }),
    };
  }

  /** Starts or renews a lease. Returns the offsets at which the next published chunks begin. */
  follow(
    requested: AttemptId,
    taskId: TaskId,
    leaseMs: number,
    listeners: readonly string[] = [LOCAL_USER],
  ): { found: boolean; stdoutOffset: number; stderrOffset: number } {
    const attemptId = this.options.find(requested);
    const endsMs = this.options.clock.monotonicMs() + Math.min(leaseMs, limits.followLeaseMs);
    let followed = this.followed.get(attemptId);
    if (followed === undefined) {
      const sizes = {
        stdout: this.getSize(attemptId, 'stdout'),
        stderr: this.getSize(attemptId, 'stderr'),
      };
      const found = sizes.stdout !== undefined || this.options.knows(attemptId);
      if (!found || this.followed.size >= FOLLOWED_MAX)
        return { found: false, stdoutOffset: 0, stderrOffset: 0 };
      const offsets = { stdout: sizes.stdout ?? 0, stderr: sizes.stderr ?? 0 };
      followed = { taskId, leases: new Map(), offsets };
      this.followed.set(attemptId, followed);
      this.arm();
    }
    for (const owner of listeners)
      followed.leases.set(owner, { subjects: createSubjects(this.options.cluster, owner), endsMs });
    return {
      found: true,
      stdoutOffset: followed.offsets.stdout,
      stderrOffset: followed.offsets.stderr,
    };
  }

  /** Polls the attempt at the interactive rate while it is followed. */
  startInteractive(attemptId: AttemptId): void {
    this.interactive.add(attemptId);
    this.armInteractive();
  }

  stopInteractive(attemptId: AttemptId): void {
    this.interactive.delete(attemptId);
  }

  stop(): void {
    this.timer?.cancel();
    this.interactiveTimer?.cancel();
    this.followed.clear();
  }

  private arm(): void {
    if (this.timer !== undefined || this.followed.size === 0) return;
    this.timer = this.options.clock.after(this.options.followIntervalMs, () => {
      this.timer = undefined;
      for (const [attemptId, followed] of this.followed) this.poll(attemptId, followed);
      this.arm();
    });
  }

  private armInteractive(): void {
    if (this.interactiveTimer !== undefined || this.interactive.size === 0) return;
    this.interactiveTimer = this.options.clock.after(INTERACTIVE_POLL_MS, () => {
      this.interactiveTimer = undefined;
      for (const attemptId of this.interactive) {
        const followed = this.followed.get(attemptId);
        // An attached terminal gets its output as a follower, whose lease may not have begun yet.
        if (followed !== undefined) this.poll(attemptId, followed);
      }
      this.armInteractive();
    });
  }

  private poll(attemptId: AttemptId, followed: Followed): void {
    const nowMs = this.options.clock.monotonicMs();
    for (const [owner, { endsMs }] of followed.leases)
      if (nowMs > endsMs) followed.leases.delete(owner);
    if (followed.leases.size === 0) {
      this.followed.delete(attemptId);
      return;
    }
    // Checked before reading, so that all output is published before the end marker.
    const live = this.options.isLive(attemptId);
    const readAll = streams.map((stream) => this.publishNew(attemptId, followed, stream));
    if (live || readAll.includes(false)) return;
    for (const stream of streams)
      this.publish(followed, stream, {
        taskId: followed.taskId,
        attemptId,
        offset: followed.offsets[stream],
        data: '',
        end: true,
      });
    this.followed.delete(attemptId);
  }

  /** Returns whether all available output has been published. */
  private publishNew(attemptId: AttemptId, followed: Followed, stream: Stream): boolean {
    for (let count = 0; count < CHUNKS_PER_POLL; count++) {
      const piece = this.options.processes.readOutput(
        attemptId,
        stream,
        followed.offsets[stream],
        limits.outputChunkBytes,
      );
      if (piece === undefined || piece.bytes.length === 0) return true;
      const offset = piece.from ?? followed.offsets[stream];
      const bytes = textPiece(piece, offset);
      followed.offsets[stream] = offset + bytes.length;
      this.publish(followed, stream, {
        taskId: followed.taskId,
        attemptId,
        offset,
        ...toJsonData(bytes),
      });
      if (followed.offsets[stream] >= piece.size) return true;
    }
    return false;
  }

  private publish(followed: Followed, stream: Stream, chunk: OutputChunk): void {
    const bytes = encode(chunk, 'json');
    for (const { subjects } of followed.leases.values())
      this.options.transport.publish(subjects.taskLogs(followed.taskId, stream), bytes);
  }

  /** Returns the size in bytes, or undefined if the file does not exist. */
  getSize(attemptId: AttemptId, stream: Stream): number | undefined {
    return this.options.processes.readOutput(attemptId, stream, 0, 0)?.size;
  }
}

/** If more output follows, a UTF-8 character that the chunk splits is left for the next chunk. */
function textPiece(
  { bytes, size }: { bytes: Uint8Array; size: number },
  offset: number,
): Uint8Array {
  return offset + bytes.length < size ? bytes.subarray(0, countCompleteUtf8Bytes(bytes)) : bytes;
}
