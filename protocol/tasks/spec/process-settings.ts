/**
 * Settings of a task's process that pass through the cluster unchanged. A field added here is part
 * of task requests, job files, the SDK, `TaskInfo.command` and the agent's `LaunchSpec`; only the
 * code that starts the process has to apply it.
 */

import { z } from 'zod';
import { taskSignals } from './signals.ts';

export const processSettingFields = {
  umask: z
    .string()
    .regex(/^0?[0-7]{3}$/, 'three octal digits, for example 022')
    .optional()
    .describe('The file mode creation mask, in octal: `022`'),
  failsOnOom: z
    .boolean()
    .optional()
    .describe(
      'The task fails if the kernel kills any of its processes for memory, even if its command then exits with 0',
    ),
  terminatesCommandOnly: z
    .boolean()
    .optional()
    .describe(
      'A kill sends the stop signal only to the main process, so that its children can work during the grace period. SIGKILL still goes to all',
    ),
  killSignal: z
    .enum(taskSignals)
    .exclude(['SIGKILL', 'SIGSTOP', 'SIGCONT', 'SIGTSTP', 'SIGTTIN', 'SIGTTOU'])
    .optional()
    .describe(
      "The signal that begins the grace period, sent to the topmost process that handles it. Default: for a service its image's STOPSIGNAL or SIGTERM; for a task SIGTERM",
    ),
  keepsReport: z
    .boolean()
    .optional()
    .describe(
      'Keeps the text file `report` in the sandbox as the result of the attempt, which `wait` and the final event return as `report`. Beyond 32 KiB it is cut, and has `reportTruncated: true`',
    ),
};

/** The files in a sandbox that the agent serves as output. */
export const outputNames = ['stdout', 'stderr', 'report'] as const;
export type OutputName = (typeof outputNames)[number];

export type ProcessSettings = Readonly<z.output<z.ZodObject<typeof processSettingFields>>>;

const names = Object.keys(processSettingFields) as (keyof ProcessSettings)[];

/** Copies the process settings that are set in `source`, and no other fields. */
export function pickProcessSettings(source: ProcessSettings): ProcessSettings {
  const present = names.filter((name) => source[name] !== undefined);
  return Object.fromEntries(present.map((name) => [name, source[name]]));
}
