/**
 * The fields of a task request that describe what runs and how, as opposed to when and where. Task
 * requests, job files and the SDK's `taskInfo` share them; `taskInfo` maps them to Mesos' `TaskInfo`.
 */

import { z } from 'zod';
import { accountName } from '../../auth/account-name.ts';
import { namedVolumes } from '../../resources/volumes.ts';
import { containerRequestFields } from './container-request.ts';
import { healthRequest, readinessRequest } from './health.ts';
import { processSettingFields } from './process-settings.ts';
import { text } from './process-text.ts';
import { directory, signalFields, variableName, windowSize } from './task-info.ts';
import { limitFields, rlimitFields } from './task-limits.ts';
import { urisRequest } from './uris.ts';

export const executionFields = {
  command: text.min(1).optional().describe('A command for /bin/sh -c; give either this or argv'),
  argv: z
    .array(text)
    .min(1)
    .max(1024)
    .optional()
    .describe('A program and its arguments, without a shell'),
  ...containerRequestFields,
  env: z
    .record(variableName, text)
    .default({})
    .describe('Environment variables; they are stored encrypted'),
  cwd: directory
    .optional()
    .describe('The working directory, as a path on the agent; default: the sandbox'),
  ...processSettingFields,
  user: accountName.optional().describe('Account to run as, by name; root may also give a uid'),
  uris: urisRequest.optional(),
  volumes: namedVolumes
    .optional()
    .describe(
      'Volumes created with `mz.volume.create`. The task runs on their agent; each is in the sandbox at `path` (default: its name) and in `$MESOZOO_VOLUME_<NAME>`',
    ),
  stdin: z
    .literal('stream')
    .optional()
    .describe('Attached clients supply the standard input; by default it is empty'),
  terminal: windowSize
    .optional()
    .describe('Runs the task in a terminal of this size, to which clients can attach'),
  limits: z
    .strictObject({ ...limitFields, ...rlimitFields })
    .optional()
    .describe(
      'Limits on `cpus`, `mem` (MiB) and `processes` of the whole task: at least its resources, or "Infinity". The other fields apply to each process (setrlimit(2))',
    ),
  timeoutSeconds: z
    .number()
    .gt(0)
    .max(31_536_000)
    .optional()
    .describe('The time limit of one attempt, from its start'),
  timeoutWarning: z
    .strictObject({ ...signalFields, beforeSeconds: z.number().min(0).max(31_536_000) })
    .optional()
    .describe(
      'Sends a signal this long before `timeoutSeconds` expires, or a preemption, drain or shutdown stops the task, so that it can save its work',
    ),
  healthCheck: healthRequest
    .optional()
    .describe(
      'A periodic check: `command` or `argv` inside the task, `http` or `tcp`. After `consecutiveFailures` (0: never) the attempt is killed and counts as failed',
    ),
  readinessCheck: readinessRequest
    .optional()
    .describe('Like `healthCheck`, but only reports whether the task is `ready`'),
  killGraceSeconds: z
    .number()
    .min(0)
    .max(3600)
    .default(3)
    .describe('The grace period between SIGTERM and SIGKILL'),
};

type ExecutionInput = z.input<z.ZodObject<typeof executionFields>>;

/** The execution fields, of which those with defaults may be omitted. */
export type ExecutionSettings = {
  readonly [Name in keyof ExecutionInput]: Readonly<ExecutionInput[Name]>;
};
