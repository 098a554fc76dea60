/** Looking into tasks that run (public): `mz.task.exec` and `mz.task.stats`. */
import { z } from 'zod';
import { limits } from '../core/limits.ts';
import { text } from '../tasks/spec/process-text.ts';
import { idValue, variableName, windowSize } from '../tasks/spec/task-info.ts';
import type { HealthView } from './check-results.ts';

export const execFields = {
  command: text.min(1).optional().describe('Run by /bin/sh -c; either this or argv'),
  argv: z.array(text).min(1).max(1024).optional().describe('A program and its arguments'),
  env: z.record(variableName, text).default({}).describe('Variables beside those of the task'),
  stdin: z.string().max(limits.taskRequestBytes).optional().describe('Its whole standard input'),
  timeoutSeconds: z
    .number()
    .gt(0)
    .max(3600)
    .optional()
    .describe('It is killed then (30); let your client wait a little longer'),
  stream: z
    .boolean()
    .default(false)
    .describe('The answer is a subject: it runs while a client is attached there'),
  terminal: windowSize.optional().describe('With `stream`: it runs in a terminal of this size'),
};
export type ExecFields = z.output<z.ZodObject<typeof execFields>>;
export type ExecInput = z.input<z.ZodObject<typeof execFields>>;

/** For `superRefine` of what has `execFields`. */
export function checkExec(asked: ExecFields, context: z.RefinementCtx): void {
  if ((asked.command === undefined) === (asked.argv === undefined))
    context.addIssue('give either command or argv');
  if (asked.stream && (asked.stdin ?? asked.timeoutSeconds) !== undefined)
    context.addIssue(
      'with stream the client writes and ends it: leave stdin and timeoutSeconds out',
    );
  if (!asked.stream && asked.terminal !== undefined)
    context.addIssue('a terminal needs "stream": true');
}

export interface ExecResult {
  /** 128 + n for signal n. */
  readonly exitCode: number;
  /** Read as UTF-8; other bytes need `stream`. */
  readonly stdout: string;
  readonly stderr: string;
  /** Of one of them there was more than `limits.execOutputBytes`. */
  readonly truncated: boolean;
  readonly timedOut: boolean;
}
/** With `stream` the subject, as protocol/agents/attachment.ts has it. */
export type ExecReply = ExecResult | { readonly subject: string };

export const statsRequest = z.strictObject({
  taskId: idValue.optional().describe('Only this task, with its parts or elements'),
  agentId: z.string().max(128).optional().describe('Only those on this agent'),
  after: z.string().max(256).optional().describe('The last `attemptId` of the page before'),
  limit: z.int().min(1).max(limits.listPage).default(100).describe('Tasks in a page, at most'),
});
export type StatsRequest = z.output<typeof statsRequest>;

/** One attempt of any framework, or one part of a gang, as its agent has last measured it. */
export interface TaskStats extends Pick<HealthView, 'healthy' | 'ready'> {
  readonly taskId: string;
  readonly attemptId: string;
  readonly name: string;
  readonly frameworkId: string;
  readonly agentId: string;
  readonly booked: { readonly cpus: number; readonly memMiB: number };
  /** Missing until the first look at it, and while its agent is not heard. */
  readonly used?: {
    /** Between the last two looks. */
    readonly cpus?: number | undefined;
    readonly cpuSeconds: number;
    readonly memMiB: number;
    readonly processes?: number | undefined;
  };
}
