/**
 * The output of attempts: pieces that a master asks for, and, while somebody holds a lease, what is written from then
 * on, published in pieces of bounded size and at a bounded rate.
 */

import { LOCAL_USER } from '../../../protocol/auth/owners.ts';
import { dataForJson, encode, wholeCharacters } from '../../../protocol/core/codec.ts';
import type { AttemptId, TaskId } from '../../../protocol/core/ids.ts';
import { limits } from '../../../protocol/core/limits.ts';
import { type Subjects, subjectsOf } from '../../../protocol/nats/subjects.ts';
import type { OutputChunk } from '../../../protocol/tasks/task-api.ts';
import type { Clock, Timer, Transport } from '../../ports/actor.ts';
import type { Processes } from '../../ports/processes.ts';
import type { OutputRotation } from '../../ports/task-files.ts';

/** Pieces of one stream at each look: what is written faster is published later. */
const CHUNKS_PER_LOOK = 4;
/** Followed at one time; each costs two looks at a file, ten times a second. */
const FOLLOWED_MAX = 200;
/** Where somebody types and waits for what comes back. */
const HURRIED_MS = 15;
const streams = ['stdout', 'stderr'] as const;
type Stream = (typeof streams)[number];

export interface OutputOptions {
  readonly processes: Processes;
  readonly transport: Transport;
  readonly clock: Clock;
  readonly cluster: string;
  readonly followIntervalMs: number;
  /** Which attempt is meant: a master may ask for the latest one of a task (protocol/frameworks/latest-attempt.ts). */
  readonly find: (asked: AttemptId) => AttemptId;
  readonly rotation?: OutputRotation | undefined;
  /** Somebody reads its output. */
  readonly wanted: (attemptId: AttemptId) => void;
  readonly knows: (attemptId: AttemptId) => boolean;
  readonly isLive: (attemptId: AttemptId) => boolean;
}

interface Followed {
  readonly taskId: TaskId;
  /** By owner: when his lease ends. */
  readonly leases: Map<string, { readonly subjects: Subjects; readonly endsMs: number }>;
  readonly offsets: Record<Stream, number>;
}

export class Output {
  private readonly options: OutputOptions;
  private readonly followed = new Map<AttemptId, Followed>();
  private readonly hurried = new Set<AttemptId>();
  private timer: Timer | undefined;
  private hurriedTimer: Timer | undefined;

  constructor(options: OutputOptions) {
    this.options = options;
  }

  read(
    asked: AttemptId,
    stream: Stream,
    offset: number,
    length: number,
  ): { found: boolean; data: Uint8Array; offset: number; size: number } {
    const attemptId = this.options.find(asked);
    const bounded = Math.min(length, limits.outputChunkBytes);
    const piece = this.options.processes.readOutput(attemptId, stream, offset, bounded);
    const from = piece?.from ?? offset;
    this.options.rotation?.read(attemptId, stream, from);
    this.options.wanted(attemptId);
    return {
      found: piece !== undefined || this.options.knows(attemptId),
      data: piece === undefined ? new Uint8Array(0) : textPiece(piece, from),
      offset: from,
      size: piece?.size ?? 0,
    };
  }

  /** Begins or renews a lease. The offsets say where the next published pieces begin. */
  follow(
    asked: AttemptId,
    taskId: TaskId,
    leaseMs: number,
    listeners: readonly string[] = [LOCAL_USER],
  ): { found: boolean; stdoutOffset: number; stderrOffset: number } {
    const attemptId = this.options.find(asked);
    const endsMs = this.options.clock.monotonicMs() + Math.min(leaseMs, limits.followLeaseMs);
    let followed = this.followed.get(attemptId);
    if (followed === undefined) {
      const sizes = {
        stdout: this.sizeOf(attemptId, 'stdout'),
        stderr: this.sizeOf(attemptId, 'stderr'),
      };
      const found = sizes.stdout !== undefined || this.options.knows(attemptId);
      if (found) this.options.rotation?.followed(attemptId);
      if (!found || this.followed.size >= FOLLOWED_MAX)
        return { found: false, stdoutOffset: 0, stderrOffset: 0 };
      const offsets = { stdout: sizes.stdout ?? 0, stderr: sizes.stderr ?? 0 };
      followed = { taskId, leases: new Map(), offsets };
      this.followed.set(attemptId, followed);
      this.arm();
    }
    for (const owner of listeners)
      followed.leases.set(owner, { subjects: subjectsOf(this.options.cluster, owner), endsMs });
    return {
      found: true,
      stdoutOffset: followed.offsets.stdout,
      stderrOffset: followed.offsets.stderr,
    };
  }

  /** Looked at much more often, while it is followed. */
  hurry(attemptId: AttemptId): void {
    this.hurried.add(attemptId);
    this.armHurried();
  }

  calm(attemptId: AttemptId): void {
    this.hurried.delete(attemptId);
  }

  stop(): void {
    this.timer?.cancel();
    this.hurriedTimer?.cancel();
    this.followed.clear();
  }

  private arm(): void {
    if (this.timer !== undefined || this.followed.size === 0) return;
    this.timer = this.options.clock.after(this.options.followIntervalMs, () => {
      this.timer = undefined;
      for (const [attemptId, followed] of this.followed) this.look(attemptId, followed);
      this.arm();
    });
  }

  private armHurried(): void {
    if (this.hurriedTimer !== undefined || this.hurried.size === 0) return;
    this.hurriedTimer = this.options.clock.after(HURRIED_MS, () => {
      this.hurriedTimer = undefined;
      for (const attemptId of this.hurried) {
        const followed = this.followed.get(attemptId);
        if (followed !== undefined) this.look(attemptId, followed);
      }
      this.armHurried();
    });
  }

  private look(attemptId: AttemptId, followed: Followed): void {
    const nowMs = this.options.clock.monotonicMs();
    for (const [owner, { endsMs }] of followed.leases)
      if (nowMs > endsMs) followed.leases.delete(owner);
    if (followed.leases.size === 0) {
      this.followed.delete(attemptId);
      return;
    }
    // Asked first: what was written before an end that is seen here is published before the word "end".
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

  /** Says whether all that there is has been published. */
  private publishNew(attemptId: AttemptId, followed: Followed, stream: Stream): boolean {
    for (let count = 0; count < CHUNKS_PER_LOOK; count++) {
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
        ...dataForJson(bytes),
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

  /** In bytes; undefined where there is no such file. */
  sizeOf(attemptId: AttemptId, stream: Stream): number | undefined {
    return this.options.processes.readOutput(attemptId, stream, 0, 0)?.size;
  }
}

/** Where more has been written than the piece holds, a character that it cuts in two is left to the next one. */
function textPiece(
  { bytes, size }: { bytes: Uint8Array; size: number },
  offset: number,
): Uint8Array {
  return offset + bytes.length < size ? bytes.subarray(0, wholeCharacters(bytes)) : bytes;
}
