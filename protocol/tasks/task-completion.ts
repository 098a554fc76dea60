/** Public types for task completion: the reply of `mz.task.wait` and the `notify` webhook. */
import { z } from 'zod';
import type { TaskResult, TaskView } from './task-views.ts';

export const notifyUrl = z
  .string()
  .max(4096)
  .refine(
    (url) => /^https?:\/\/[^\s"\\\p{Cc}]+$/iu.test(url) && URL.canParse(url),
    'expected a URL that begins with http:// or https://, without spaces and quotes',
  );

/** A task's state or result, without its command and environment. */
export type TaskSummary = TaskResult &
  Pick<
    TaskView,
    | 'taskId'
    | 'number'
    | 'name'
    | 'state'
    | 'attempts'
    | 'endedAtMs'
    | 'exitCode'
    | 'signal'
    | 'memoryKill'
    | 'reason'
    | 'message'
    | 'array'
    | 'redacted'
  >;

export interface WaitReply {
  /** False if the wait timed out. */
  readonly ended: boolean;
  /** In request order, without duplicates. */
  readonly tasks: readonly TaskSummary[];
}

/** The webhook's body. A duplicate delivery has the same `taskId` and `endedAtMs`. */
export interface NotificationBody extends Omit<TaskSummary, keyof TaskResult> {
  /** A human-readable sentence, in the field that chat webhooks expect. */
  readonly text: string;
}

export interface NotificationView {
  /** `waiting` means that the task has not ended yet. */
  readonly state: 'waiting' | 'sending' | 'delivered' | 'failed';
  /** The id of the sender task, whose output logs each delivery attempt. */
  readonly taskId?: string;
  /** The number of sender tasks so far. A sender is replaced if its agent shuts down. */
  readonly senders?: number;
}
