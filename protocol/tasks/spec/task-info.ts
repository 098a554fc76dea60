/**
 * What runs: a task in the words of Mesos' v1 `TaskInfo`, from the door to the agent. Frameworks launch it, the tree keeps
 * it, the order to the agent carries it, and the agent reads it where it starts the process (actors/agent/launch/task-process.ts).
 * When and where it runs is said beside it, in the request for its resources.
 */

import { z } from 'zod';
import { namedVolumes } from '../../agents/volume-api.ts';
import { limits } from '../../core/limits.ts';
import { labels, mesosResources } from '../../resources/entries.ts';
import { containerFields } from './container-info.ts';
import { checkInfo, healthCheckInfo, NO_NETWORK, usesNetwork } from './health.ts';
import { text, unlessEmpty } from './process-text.ts';
import { signalTargets, taskSignals } from './signals.ts';
import { taskLimits } from './task-limits.ts';
import { secretsIdForm } from './task-secrets.ts';
import { commandUris } from './uris.ts';

/** As Mesos' ids: what could be the name of a file. */
export const idValue = z
  .string()
  .regex(/^[^/\\\p{C}]{1,255}$/u, 'an id without control characters, "/" and "\\", at most 255')
  .refine((value) => value !== '.' && value !== '..', 'an id that is not "." or ".."');
export const id = z.object({ value: idValue });
/** Up to the greatest integer of 64 bits, by which frameworks say "no end". */
export const nanoseconds = z.object({
  nanoseconds: z
    .number()
    .min(0)
    .max(2 ** 63),
});

/** Whatever execve(2) takes, as `spring.profiles.active` and exported functions of bash. */
export const variableName = z
  .string()
  .regex(/^[^=\0]+$/, 'the name of a variable: at least one character, neither "=" nor NUL');
/** Directory services have `John.Smith`, `CORP\\anna` and `node$`: whether there is such an account, an agent says. */
export const accountName = z
  .string()
  .regex(/^[^:\p{C}]{1,256}$/u, 'the name of an account: no ":" and no control characters');
export const directory = z
  .string()
  .max(limits.pathBytes)
  .regex(/^\/[^\0]*$/, 'the path of a directory, from "/" on');
/** Of the file by which agents know a directory: no other one is ever looked for. */
export const directoryMarkForm = /^\.mesozoo-[0-9a-f]{32}$/;
/** Inode, and when it and its content were last changed (st_ino, st_ctim, st_mtim, in nanoseconds). */
export const directoryPrintForm = /^\d+(:-?\d+){2}$/;
export const umask = z.string().regex(/^0?[0-7]{3}$/, 'three octal digits, for example 022');

/** `%u` and `%%` in the path are for the agent to fill in (file-patterns.ts). */
const outputFile = z.object({ path: text.min(1), append: z.boolean() });
const outputFiles = z.object({ stdout: outputFile.optional(), stderr: outputFile.optional() });
export type OutputFiles = z.output<typeof outputFiles>;

const promised = z.object({
  /** Patterns, as that of an output file. */
  paths: z.array(text).max(limits.promisesPerTask),
  /** These two name the place where the agent keeps them; of several attempts the later one has it. */
  submission: z.string().regex(/^\d{1,20}-\d{1,20}$/),
  index: z.int().min(0),
  stagedAtMs: z.number(),
});
export type Promised = z.output<typeof promised>;

/** As many as fit into the largest task request. */
const VARIABLES_MAX = 10_000;

const variable = z.object({
  name: variableName,
  value: text.optional(),
  secret: z.undefined('there is no store of secrets: give a value').optional(),
});

const shortText = z.string().max(256).optional();
const visibility = z.enum(['FRAMEWORK', 'CLUSTER', 'EXTERNAL']);
const discoveryPort = z.object({
  number: z.uint32(),
  name: shortText,
  protocol: shortText,
  visibility: visibility.optional(),
  labels: labels.optional(),
});
/** Only kept and shown, for name servers and proxies. */
const discovery = z.object({
  visibility,
  name: shortText,
  environment: shortText,
  location: shortText,
  version: shortText,
  ports: z.object({ ports: z.array(discoveryPort).max(1024).default([]) }).optional(),
  labels: labels.optional(),
});

const rlimit = z.object({
  type: z.enum(['RLMT_NOFILE', 'RLMT_AS', 'RLMT_FSIZE']),
  hard: z.number().min(1).optional(),
  soft: z.number().min(1).optional(),
});

const cells = z.int().min(1).max(65_535);
export const windowSize = z.object({ columns: cells, rows: cells });

export const signalFields = {
  signal: z.enum(taskSignals),
  to: z
    .enum(signalTargets)
    .default('all')
    .describe('All its processes, its command alone, or those that have MESOZOO_STEP (of `srun`)'),
};

/** A task as a framework launches it; `command` is run by the agent itself. */
export const taskInfo = z
  .object({
    name: z.string().max(256),
    task_id: id,
    agent_id: id,
    resources: mesosResources,
    limits: taskLimits.optional(),
    command: z
      .object({
        /** With `shell`, run by `/bin/sh -c`; without, the program, and `arguments` its argv. */
        value: text.optional(),
        shell: z.boolean().default(true),
        arguments: z.array(text).max(1024).optional(),
        environment: z
          .object({
            variables: z.array(variable).max(VARIABLES_MAX).default([]),
          })
          .optional(),
        /** Ours: its standard input is written by a client that attaches itself; else it is empty. */
        input: z.literal('stream').optional(),
        user: unlessEmpty(accountName),
        uris: commandUris.optional(),
        /** Ours: where it starts. Without it in its sandbox. */
        working_directory: directory.optional(),
        umask: umask.optional(),
        /** Ours: files that it writes to instead of those in its sandbox. */
        output: outputFiles.optional(),
        /** Of task requests alone: what it has to leave, and that it gets the files that `mz.task.inputs` names. */
        makes: promised.optional(),
        inputs: z.literal(true).optional(),
        /** Ours: further variables, and files for its sandbox, which only agents can read (actors/shared/auth/seal.ts). */
        sealed: z.base64().max(limits.znodeDataBytes).optional(),
        /** Of task requests alone: names its secrets. Only the order to its agent has `secrets`, sealed like the above. */
        secrets_id: z.string().regex(secretsIdForm).optional(),
        secrets: z.base64().max(limits.znodeDataBytes).optional(),
      })
      .optional(),
    container: z
      .object({
        ...containerFields,
        /** Bounds of the processes (setrlimit(2)), in Mesos' place for them. */
        rlimit_info: z.object({ rlimits: z.array(rlimit).max(16).default([]) }).optional(),
        /** It runs in a terminal, which a client attaches itself to. */
        tty_info: z
          .object({ window_size: windowSize.default({ columns: 80, rows: 24 }) })
          .optional(),
      })
      .optional(),
    /** In place of `command`: read as `executorInfo` of executor-api.ts. */
    executor: z.unknown().optional(),
    /** Ours: volumes that people have made. Those of a framework stand in `resources`. */
    volumes: namedVolumes.optional(),
    kill_policy: z.object({ grace_period: nanoseconds.optional() }).optional(),
    health_check: healthCheckInfo.optional(),
    check: checkInfo.optional(),
    max_completion_time: nanoseconds.optional(),
    /** Ours: a signal so long before that time is up. */
    completion_warning: z.object({ ...signalFields, before: nanoseconds }).optional(),
    labels: labels.optional(),
    discovery: discovery.optional(),
    /** For a custom executor. */
    data: z.base64().max(limits.executorMessageBytes).optional(),
  })
  .refine(
    ({ container, health_check, check }) =>
      (container?.docker ?? container?.sandbox)?.network !== 'NONE' ||
      !usesNetwork(health_check, check),
    { path: ['container'], message: NO_NETWORK },
  );
export type TaskInfo = z.output<typeof taskInfo>;

const DEFAULT_GRACE_MS = 3_000;

/** Between SIGTERM and SIGKILL, where no kill asks for another time. */
export function graceMsOf({ kill_policy }: Pick<TaskInfo, 'kill_policy'>): number {
  return graceOf(kill_policy) ?? DEFAULT_GRACE_MS;
}

/** Milliseconds; undefined where the policy says nothing of it. */
export function graceOf(policy: TaskInfo['kill_policy']): number | undefined {
  const nanoseconds = policy?.grace_period?.nanoseconds;
  return nanoseconds === undefined ? undefined : nanoseconds / 1e6;
}
