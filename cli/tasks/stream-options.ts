/** What a reader of a task passes to `followTask` (stream.ts). */

import type { MesozooError } from '#protocol/core/errors.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import type { Lines } from '../format/line-splitter.ts';

export type Stream = 'stdout' | 'stderr';

/** Precedes a line where the output of several tasks is mixed. */
export const streamMarks = { stdout: '│', stderr: '┆' } as const;

export interface Restart {
  /** The number of the attempt that has started, from 1. */
  readonly attempt: number;
  /** The streams of which the previous attempt has delivered bytes. */
  readonly earlierStreams: readonly Stream[];
}

export interface TaskStreamHandlers {
  /** Called for the initial state and for each change. */
  changed?(task: TaskView): void;
  output?(stream: Stream, bytes: Uint8Array): void;
  lines?(stream: Stream, lines: Lines): void;
  /** Called between the output of two attempts. */
  restarted?(restart: Restart): void;
  /** Returns a promise if the reader is behind. No output is read until it resolves. */
  waitForReader?(): Promise<void> | undefined;
  /** Called for a gap: the agent has already discarded this many bytes. */
  dropped?(stream: Stream, bytes: number): void;
  /** Called if the task has run but its output could not be read on the last try, or has a gap. */
  missed?(error: MesozooError): void;
}

export interface TaskStreamOptions {
  /** If empty, only the state is followed. */
  readonly streams: readonly Stream[];
  /** Follow until the task ends. If false, stop after the output that exists now. */
  readonly untilEnd: boolean;
  /** The rank of a gang whose output is followed (default 0). */
  readonly rank?: number | undefined;
  /** Which attempt to read, counted from 1 (default: the last). Not allowed with `untilEnd`. */
  readonly attempt?: number | undefined;
  /** Skip all but this many lines of the output that the current attempt has already written. */
  readonly tail?: number | undefined;
  /**
   * The output is the caller's result: after the task finishes, wait for an unavailable agent or
   * master instead of giving up.
   */
  readonly waitsForOutput?: boolean;
  /** Shared by the followers that feed one reader. Only one of them reads long output at a time. */
  readonly longReads?: { last: Promise<unknown> };
  /** A view of the task that the caller has just read, which saves the first request. */
  readonly known?: TaskView;
  /** Stops following. The returned promise then never settles. */
  readonly signal?: AbortSignal;
}
