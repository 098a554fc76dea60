/**
 * The schema of Mesos' v1 `TaskInfo`, which describes what a task runs. Frameworks launch it, the
 * master persists it and sends it to the agent, and the agent starts the process from it. When and
 * where the task runs is part of its resource request.
 */

import { z } from 'zod';
import { accountName } from '../../auth/account-name.ts';
import { limits } from '../../core/limits.ts';
import { labels, launchResources } from '../../resources/mesos-resources.ts';
import { namedVolumes } from '../../resources/volumes.ts';
import { launchSource } from '../../sources/fields.ts';
import { containerFields } from './container-info.ts';
import { checkInfo, healthCheckInfo, NO_NETWORK, usesNetwork } from './health.ts';
import { PMI_VARIABLES } from './mpi.ts';
import { processSettingFields } from './process-settings.ts';
import { text, unlessEmpty } from './process-text.ts';
import { signalTargets, taskSignals } from './signals.ts';
import { mesosRlimit, taskLimits } from './task-limits.ts';
import { secretsIdPattern } from './task-secrets.ts';
import { commandUris } from './uris.ts';

/** As in Mesos, an id must be valid as a file name. */
export const idValue = z
  .string()
  .regex(/^[^/\\\p{C}]{1,255}$/u, 'an id without control characters, "/" and "\\", at most 255')
  .refine((value) => value !== '.' && value !== '..', 'an id that is not "." or ".."');
export const id = z.object({ value: idValue });
/** Accepts up to the largest 64-bit integer, which frameworks use for "unlimited". */
export const nanoseconds = z.object({
  nanoseconds: z
    .number()
    .min(0)
    .max(2 ** 63),
});

/**
 * Any name that execve(2) accepts, such as `spring.profiles.active` or an exported bash function.
 */
export const variableName = z
  .string()
  .regex(/^[^=\0]+$/, 'the name of a variable: at least one character, neither "=" nor NUL');
/**
 * Variables that describe the submitting process, and would be wrong in a task that inherits its
 * environment. The few MESOZOO_ variables that pass let the task find the submitter's cluster,
 * or come from the master.
 */
export const NOT_INHERITABLE = new RegExp(
  `^(PWD|OLDPWD|TMPDIR|SHLVL|_|PORT\\d+|MESOS_SANDBOX|MESOZOO_(?!(NATS|CA|CLUSTER|CONTEXT|CONFIG|GANG_SECRET)$).*|NODE_CHANNEL_.*|LISTEN_(PID|FDS|FDNAMES)|NOTIFY_SOCKET|WATCHDOG_.*)$|${PMI_VARIABLES.source}`,
);
export const directory = z
  .string()
  .max(limits.pathBytes)
  .regex(/^\/[^\0]*$/, 'an absolute directory path');
/**
 * The name of a marker file, by which agents recognize a shared directory. Agents never probe for
 * other names.
 */
export const markerFilePattern = /^\.mesozoo-[0-9a-f]{32}$/;
/** A directory's fingerprint: st_ino, st_ctim and st_mtim, with the times in nanoseconds. */
export const directoryFingerprintPattern = /^\d+(:-?\d+){2}$/;

/** The agent expands `%u` and `%%` in the path (file-patterns.ts). */
const outputFile = z.object({ path: text.min(1), append: z.boolean() });
const outputFiles = z.object({
  stdout: outputFile.optional(),
  stderr: outputFile.optional(),
  /** If set, `stderr` gets a line with these names when a kill or a limit ends the task. */
  endReport: z.object({ number: z.int(), hostname: text }).optional(),
});
export type OutputFiles = z.output<typeof outputFiles>;

const declaredArtifacts = z.object({
  /** File name patterns, as for output files. */
  paths: z.array(text).max(limits.artifactPatternsPerTask),
  /**
   * `submission` and `index` determine where the agent stores the artifacts. A later attempt
   * replaces an earlier one.
   */
  submission: z.string().regex(/^\d{1,20}-\d{1,20}$/),
  index: z.int().min(0),
  stagedAtMs: z.number(),
});
export type DeclaredArtifacts = z.output<typeof declaredArtifacts>;

/** As many as fit into the largest task request. */
const VARIABLES_MAX = 10_000;

const variable = z.object({
  name: variableName,
  value: text.optional(),
  secret: z.undefined('secret references are not supported: give a value').optional(),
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
/** Stored and displayed for service discovery, but not interpreted. */
const discovery = z.object({
  visibility,
  name: shortText,
  environment: shortText,
  location: shortText,
  version: shortText,
  ports: z.object({ ports: z.array(discoveryPort).max(1024).default([]) }).optional(),
  labels: labels.optional(),
});

const cells = z.int().min(1).max(65_535);
export const windowSize = z.object({ columns: cells, rows: cells });

export const signalFields = {
  signal: z.enum(taskSignals),
  to: z
    .union([z.enum(signalTargets), z.int().min(0)], 'all, command, steps, or the number of a step')
    .optional()
    .describe(
      'All processes of the task, only its main process, the tasks of its `srun` steps, or those of the step with this number. Default: the topmost processes that handle the signal',
    ),
};

/**
 * A task as a framework launches it. The agent runs `command` directly, without an executor
 * process.
 */
export const taskInfo = z
  .object({
    name: z.string().max(256),
    task_id: id,
    agent_id: id,
    resources: launchResources,
    limits: taskLimits.optional(),
    command: z
      .object({
        /**
         * With `shell`, a command for `/bin/sh -c`; otherwise the program, with `arguments` as its
         * argv.
         */
        value: text.optional(),
        shell: z.boolean().default(true),
        arguments: z.array(text).max(1024).optional(),
        environment: z
          .object({
            variables: z.array(variable).max(VARIABLES_MAX).default([]),
          })
          .optional(),
        /**
         * Mesozoo extension: an attached client supplies standard input, which is otherwise empty.
         */
        input: z.literal('stream').optional(),
        user: unlessEmpty(accountName),
        uris: commandUris.optional(),
        /** Mesozoo extension: the working directory. Default: the sandbox. */
        working_directory: directory.optional(),
        /** `tasks` framework only: the command starts in a copy of this source. */
        source: launchSource.optional(),
        ...processSettingFields,
        /** Mesozoo extension: files for stdout and stderr, instead of those in the sandbox. */
        output: outputFiles.optional(),
        /**
         * `tasks` framework only: the artifacts that the task must produce, and whether it receives
         * those listed by `mz.task.inputs`.
         */
        artifacts: declaredArtifacts.optional(),
        inputs: z.literal(true).optional(),
        /**
         * Mesozoo extension: the encrypted payload (variables and sandbox files), which only agents
         * can open.
         */
        sealed: z.base64().max(limits.znodeDataBytes).optional(),
        /**
         * `tasks` framework only: identifies the task's secrets. The encrypted `secrets` appear
         * only in the launch message to the agent.
         */
        secrets_id: z.string().regex(secretsIdPattern).optional(),
        secrets: z.base64().max(limits.znodeDataBytes).optional(),
      })
      .optional(),
    container: z
      .object({
        ...containerFields,
        /** Per-process limits (setrlimit(2)). */
        rlimit_info: z.object({ rlimits: z.array(mesosRlimit).max(16).default([]) }).optional(),
        /** Runs the task in a pseudo-terminal, to which a client can attach. */
        tty_info: z
          .object({ window_size: windowSize.default({ columns: 80, rows: 24 }) })
          .optional(),
      })
      .optional(),
    /** An alternative to `command`; parsed as `executorInfo` of executor-api.ts. */
    executor: z.unknown().optional(),
    /**
     * Mesozoo extension: volumes created by users. A framework's persistent volumes are in
     * `resources`.
     */
    volumes: namedVolumes.optional(),
    /**
     * `tasks` framework only: the id of the first attempt of a series. This task waits on the agent
     * for that attempt's resources.
     */
    series: z.string().max(255).optional(),
    kill_policy: z.object({ grace_period: nanoseconds.optional() }).optional(),
    health_check: healthCheckInfo.optional(),
    check: checkInfo.optional(),
    max_completion_time: nanoseconds.optional(),
    /** Mesozoo extension: sends a signal this long before `max_completion_time`. */
    completion_warning: z.object({ ...signalFields, before: nanoseconds }).optional(),
    labels: labels.optional(),
    discovery: discovery.optional(),
    /** Passed to a custom executor. */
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

/** Returns the default grace period between SIGTERM and SIGKILL; a KILL call may override it. */
export function getTaskGraceMs({ kill_policy }: Pick<TaskInfo, 'kill_policy'>): number {
  return getPolicyGraceMs(kill_policy) ?? DEFAULT_GRACE_MS;
}

/** Returns the time between the warning signal and SIGTERM, or 0 for a task without a warning. */
export function getTaskWarningMs(
  { completion_warning }: Pick<TaskInfo, 'completion_warning'>,
  warningMsMax: number,
): number {
  if (completion_warning === undefined) return 0;
  // A warning without time is still sent.
  return Math.ceil(
    Math.min(warningMsMax, Math.max(1, completion_warning.before.nanoseconds / 1e6)),
  );
}

/** Returns the policy's grace period in milliseconds, or undefined if it has none. */
export function getPolicyGraceMs(policy: TaskInfo['kill_policy']): number | undefined {
  const nanoseconds = policy?.grace_period?.nanoseconds;
  return nanoseconds === undefined ? undefined : nanoseconds / 1e6;
}
