/** How the end of a task is told (public): to who asks `mz.task.wait`, and to the URL of `notify`. */
import { z } from 'zod';
import type { TaskView } from './task-api.ts';

export const notifyUrl = z
  .string()
  .max(4096)
  .refine(
    (url) => /^https?:\/\/[^\s"\\\p{Cc}]+$/iu.test(url) && URL.canParse(url),
    'expected a URL that begins with http:// or https://, without spaces and quotes',
  );

/** Where a task stands, or how it has ended: nothing of its command and environment. */
export type TaskSummary = Pick<
  TaskView,
  | 'taskId'
  | 'number'
  | 'name'
  | 'state'
  | 'attempts'
  | 'endedAtMs'
  | 'exitCode'
  | 'signal'
  | 'reason'
  | 'message'
  | 'array'
>;

export interface WaitReply {
  /** False: the time was over first. */
  readonly ended: boolean;
  /** Each once, in the order in which they were named. */
  readonly tasks: readonly TaskSummary[];
}

/** What is POSTed. It may come twice, then with the same `taskId` and `endedAtMs`. */
export interface NotificationBody extends TaskSummary {
  /** A sentence for people, under the name by which chats look for it. */
  readonly text: string;
}

export interface NotificationView {
  /** `waiting`: for the end of the task. */
  readonly state: 'waiting' | 'sending' | 'delivered' | 'failed';
  /** Of the task that sends it; its output tells of each try. */
  readonly taskId?: string;
  /** How many such tasks there have been: one whose agent is stopped is followed by another. */
  readonly senders?: number;
}
