/** The public API for running tasks: `mz.task.exec` and `mz.task.stats`. */
import { z } from 'zod';
import { limits } from '../core/limits.ts';
import type { HealthView } from './check-results.ts';
import { text } from './spec/process-text.ts';
import { idValue, variableName, windowSize } from './spec/task-info.ts';

export const execFields = {
  command: text.min(1).optional().describe('Run by /bin/sh -c; either this or argv'),
  argv: z.array(text).min(1).max(1024).optional().describe('A program and its arguments'),
  env: z
    .record(variableName, text)
    .default({})
    .describe('Environment variables to add to those of the task'),
  stdin: z
    .string()
    .max(limits.taskRequestBytes)
    .optional()
    .describe('The complete standard input of the command'),
  timeoutSeconds: z
    .number()
    .gt(0)
    .max(3600)
    .optional()
    .describe(
      "Kill the command after this time (default 30); set the client's timeout slightly higher",
    ),
  stream: z
    .boolean()
    .default(false)
    .describe('Reply with a subject; the command runs while a client is attached to it'),
  terminal: windowSize
    .optional()
    .describe('With `stream`: run the command in a terminal of this size'),
};
export type ExecFields = z.output<z.ZodObject<typeof execFields>>;
export type ExecInput = z.input<z.ZodObject<typeof execFields>>;

/** The `superRefine` callback for a schema with `execFields`. */
export function validateExecRequest(request: ExecFields, context: z.RefinementCtx): void {
  if ((request.command === undefined) === (request.argv === undefined))
    context.addIssue('give either command or argv');
  if (request.stream && (request.stdin ?? request.timeoutSeconds) !== undefined)
    context.addIssue(
      'stdin and timeoutSeconds cannot be used with stream: the attached client writes the input and ends the command',
    );
  if (!request.stream && request.terminal !== undefined)
    context.addIssue('a terminal needs "stream": true');
}

export interface ExecResult {
  /** 128 + n for signal n. */
  readonly exitCode: number;
  /** Decoded as UTF-8. Use `stream` for binary output. */
  readonly stdout: string;
  readonly stderr: string;
  /** stdout or stderr exceeded `limits.execOutputBytes`. */
  readonly truncated: boolean;
  readonly timedOut: boolean;
}
/** With `stream`, the subject to attach to (protocol/agents/attachment.ts). */
export type ExecReply = ExecResult | { readonly subject: string };

export const statsRequest = z.strictObject({
  taskId: idValue.optional().describe('Only this task, with its gang ranks or array elements'),
  agentId: z.string().max(128).optional().describe('Only tasks on this agent'),
  after: z.string().max(256).optional().describe('The last `attemptId` of the previous page'),
  limit: z
    .int()
    .min(1)
    .max(limits.listPage)
    .default(100)
    .describe('Maximum number of tasks per page'),
});
export type StatsRequest = z.output<typeof statsRequest>;

/** The latest usage sample of one attempt of any framework, or of one rank of a gang. */
export interface TaskStats extends Pick<HealthView, 'healthy' | 'ready'> {
  readonly taskId: string;
  readonly attemptId: string;
  readonly name: string;
  /** The index of a service's instance. */
  readonly instance?: number | undefined;
  readonly frameworkId: string;
  readonly agentId: string;
  readonly booked: { readonly cpus: number; readonly memMiB: number };
  /** The attempt runs on lent cpus. */
  readonly revocable?: true;
  /** Absent before the first sample, and while the agent is unreachable. */
  readonly used?: {
    /** The average between the last two samples. */
    readonly cpus?: number | undefined;
    readonly cpuSeconds: number;
    readonly memMiB: number;
    readonly processes?: number | undefined;
    /** The mean over its GPUs, and their sum. Absent unless each of them reports the figure. */
    readonly gpuLoadPercent?: number | undefined;
    readonly gpuMemMiB?: number | undefined;
  };
}
