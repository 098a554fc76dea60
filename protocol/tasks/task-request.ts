/** What a task is asked for with (public), and what of it can change later. Unknown fields are refused by name. */

import { z } from 'zod';
import { namedVolumes } from '../agents/volume-api.ts';
import { roleProblem } from '../cluster/role-names.ts';
import { limits } from '../core/limits.ts';
import { constraints } from '../frameworks/constraints.ts';
import { resourceRequest } from '../resources/resources.ts';
import { parseIndices } from './arrays/index-ranges.ts';
import { containerProblem, containerRequestFields, portCountOf } from './spec/container-request.ts';
import {
  healthRequest,
  NO_NETWORK,
  portsNeededBy,
  readinessRequest,
  usesNetwork,
} from './spec/health.ts';
import { text } from './spec/process-text.ts';
import { makesRequest, outputRequest } from './spec/task-files.ts';
import {
  accountName,
  directory,
  directoryMarkForm,
  directoryPrintForm,
  signalFields,
  umask,
  variableName,
  windowSize,
} from './spec/task-info.ts';
import { limitFields, limitProblem } from './spec/task-limits.ts';
import { urisRequest } from './spec/uris.ts';
import { notifyUrl } from './task-endings.ts';

export const taskId = z
  .string()
  .regex(
    /^[A-Za-z0-9][A-Za-z0-9_-]{0,127}$/,
    'a task id: letters, digits, "_" and "-", at most 128',
  );
const name = z
  .string()
  .regex(
    /^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/,
    'a name: letters, digits, ".", "_" and "-", at most 63',
  );

/** Below the sandbox; `stdout` and `stderr` are the task's own. */
const sandboxPath = z
  .string()
  .max(limits.pathBytes)
  .regex(/^[^/\0]+(\/[^/\0]+)*$/, 'a path below the sandbox, without "/" at its beginning and end')
  .refine(
    (path) => !path.split('/').some((part) => part === '.' || part === '..'),
    'a path without "." and ".."',
  )
  .refine((path) => !/^std(out|err)(\/|$)/.test(path), 'another name: its output is called so');
/** What the kernel has given to the submitter it gives to the task. */
const inherited = z
  .string()
  .max(128 * 1024)
  .refine((value) => !value.includes('\0'), 'a text without NUL');
const fileContent = z.string().max(limits.submissionBytes);

/** Several parts that start on their agents at the same time, or not at all. */
export const gang = z.strictObject({
  parts: z.int().min(1).max(limits.partsPerTask),
  perAgent: z.int().min(1).max(limits.partsPerTask).default(1),
});
export type Gang = z.output<typeof gang>;

const dependencyEnd = z.enum(['finished', 'failed', 'ended']);
export type DependencyEnd = z.output<typeof dependencyEnd>;

export const indicesExpected = `expected indices such as 1-500, 1,3,5-9 or 0-100:10, each once, ${limits.arrayElements} at the most`;
export const indices = z
  .string()
  .max(10_000)
  .refine(
    (text) => (parseIndices(text)?.count ?? Number.POSITIVE_INFINITY) <= limits.arrayElements,
    indicesExpected,
  );
/** Milliseconds since 1970, up to the year 9999. */
const wallMs = z.int().min(0).max(253_402_300_799_999);

/** Stands for `elements`: each element of this array waits for the one with its own index. */
export const SAME_ELEMENT = 'same';
export const dependency = z.strictObject({
  taskId,
  when: dependencyEnd.default('finished'),
  elements: z.union([z.literal(SAME_ELEMENT), indices]).optional(),
});
export type Dependency = z.output<typeof dependency>;

export const array = z
  .strictObject({
    indices: indices.optional(),
    values: z.array(text).min(1).max(limits.arrayElements).optional(),
    atOnce: z.int().min(1).max(limits.arrayElements).optional(),
  })
  .refine(
    ({ indices, values }) =>
      indices === undefined
        ? values !== undefined
        : values === undefined || values.length === parseIndices(indices)?.count,
    { message: 'give either indices or values, or as many of both' },
  );

/** The descriptions are part of the API: service discovery and the reference show them. */
export const submitRequest = z
  .strictObject({
    name: name.describe('For people, and to find the task again; need not be unique'),
    command: text.min(1).optional().describe('Run by /bin/sh -c; either this or argv'),
    argv: z
      .array(text)
      .min(1)
      .max(1024)
      .optional()
      .describe('A program and its arguments, without a shell'),
    ...containerRequestFields,
    env: z.record(variableName, text).default({}).describe('Environment variables'),
    sealedEnv: z
      .record(variableName, inherited)
      .optional()
      .describe(
        'More of them, which are kept encrypted and shown by name only, and which an idempotency key does not compare; those of `env` win',
      ),
    secrets: z
      .record(variableName, inherited)
      .optional()
      .describe(
        'Variables whose values stand in no znode, listing or log, but sealed on the disks of the masters; an idempotency key does not compare them',
      ),
    cwd: directory
      .optional()
      .describe('The directory in which it starts, as its agent sees it; without it its sandbox'),
    cwdMark: z
      .string()
      .refine(
        (mark) => directoryMarkForm.test(mark) || directoryPrintForm.test(mark),
        'the name of a file, ".mesozoo-" and 32 hexadecimal digits',
      )
      .optional()
      .describe(
        'Name of an empty file in `cwd`, `.mesozoo-` and 32 random hexadecimal digits, to be removed after the answer: it runs only where that file is seen, so in this very directory and in none of the same name',
      ),
    umask: umask.optional().describe('Of the files that it makes: `022`'),
    files: z
      .array(
        z.strictObject({
          path: sandboxPath,
          data: fileContent.optional(),
          dataBase64: z.base64().max(limits.submissionBytes).optional(),
          executable: z.boolean().optional(),
        }),
      )
      .max(limits.filesPerTask)
      .optional()
      .describe('Small files that are in its sandbox when it starts, with text or base64'),
    uris: urisRequest.optional(),
    output: outputRequest
      .optional()
      .describe(
        'Files for `stdout` and `stderr`, from its directory on, with the patterns of sbatch: `out/%a.txt`; `stdout` alone takes both. Emptied first, unless `append`',
      ),
    makes: makesRequest
      .optional()
      .describe(
        'Files and directories that it leaves where it starts, or it fails; those that depend on it get them in `$MESOZOO_INPUTS`',
      ),
    resources: resourceRequest
      .default({ disk: 0, gpus: 0, ports: 0 })
      .describe(
        'cpus (fractions), mem and disk in MiB, gpus, and how many ports. Without cpus: one. Without mem: the same part of the memory of its agent as of the cpus, and that is no limit',
      ),
    volumes: namedVolumes
      .optional()
      .describe(
        'Made by `mz.volume.create`: it runs on their agent, and has each in its sandbox at `path` (else its name) and in `$MESOZOO_VOLUME_<NAME>`',
      ),
    dependsOn: z
      .array(z.union([taskId, dependency]))
      .max(limits.dependenciesPerTask)
      .default([])
      .describe(
        'Ids of tasks that must have finished (TASK_FINISHED) first; `{taskId, when}`: "failed" (ended otherwise) or "ended" (in whatever way); of an array `elements`: "1-5", or "same" for each element of this one',
      ),
    beginAtMs: wallMs.optional().describe('It does not start before this time (ms since 1970)'),
    deadlineAtMs: wallMs
      .optional()
      .describe('It is killed at this time (ms since 1970), whether it waits or runs'),
    held: z.boolean().optional().describe('It does not start until it is released'),
    requeue: z
      .boolean()
      .optional()
      .describe('False: a try that was lost with its machine counts; else it starts again'),
    exclusive: z
      .boolean()
      .optional()
      .describe('It waits for an empty agent, and holds all its cpus and memory'),
    labels: z
      .record(z.string().min(1).max(128), z.string().max(4096))
      .optional()
      .describe('Notes for whoever reads the task; they change nothing'),
    singleton: z
      .boolean()
      .optional()
      .describe('Does not run at the same time as another task of its name'),
    queue: z
      .string()
      .regex(
        /^[A-Za-z0-9][A-Za-z0-9._/-]{0,127}$/,
        'a queue: letters, digits, ".", "_", "/" and "-", at most 128',
      )
      .refine(
        (name) => roleProblem(name) === undefined,
        'a role: parts between slashes, none of them "", "." or ".."',
      )
      .default('default')
      .describe('The role in which it waits'),
    priority: z
      .int()
      .min(-1_000_000)
      .max(1_000_000)
      .default(0)
      .describe('Greater goes first within a queue'),
    constraints: constraints.describe(
      'All must hold for an attribute of the agent, or its hostname or agentId',
    ),
    placement: z
      .enum(['pack', 'spread'])
      .optional()
      .describe(
        'Onto the fullest agent that has room, or the emptiest; without it they take turns',
      ),
    array: array
      .optional()
      .describe(
        'Runs once for each index ("1-500") or value, `atOnce` at one time; `{}` in the command stands for the value',
      ),
    gang: gang
      .extend({ endsWithFirst: z.boolean().optional() })
      .optional()
      .describe(
        'So many parts, each with these resources, that start together; at most `perAgent` on one agent; `endsWithFirst`: the others are ended when the first has finished',
      ),
    stdin: z
      .literal('stream')
      .optional()
      .describe('Clients that attach themselves write its standard input; else it is empty'),
    terminal: windowSize
      .optional()
      .describe('It runs in a terminal of this size, which clients attach themselves to'),
    notify: notifyUrl
      .optional()
      .describe(
        'A URL to which its end is POSTed as JSON, at least once; kept encrypted, never shown, and not compared by an idempotency key',
      ),
    user: accountName.optional().describe('Account to run as, by name or number'),
    limits: z
      .strictObject({
        ...limitFields,
        openFiles: z.int().min(16).max(limits.openFilesMax).optional(),
        /** Virtual memory. */
        addressSpaceMiB: z.int().min(16).max(limits.memMiBMax).optional(),
        /** Of each file that it writes, stdout and stderr among them. */
        fileSizeMiB: z.int().min(1).max(limits.memMiBMax).optional(),
      })
      .optional()
      .describe(
        'The most `cpus`, `mem` (MiB) and `processes` of the whole task, or "Infinity": not below its resources. The others hold for each process (setrlimit(2))',
      ),
    retry: z
      .strictObject({
        attempts: z.int().min(1).max(100).default(1),
        delaySeconds: z.number().min(0).max(86_400).default(1),
      })
      .default({ attempts: 1, delaySeconds: 1 })
      .describe('Tries at most, and the time between them'),
    timeoutSeconds: z
      .number()
      .gt(0)
      .max(31_536_000)
      .optional()
      .describe('Of one attempt, from its start'),
    timeoutWarning: z
      .strictObject({ ...signalFields, beforeSeconds: z.number().min(0).max(31_536_000) })
      .optional()
      .describe('A signal so long before `timeoutSeconds` are over, so that it can save its work'),
    healthCheck: healthRequest
      .optional()
      .describe(
        'A `command` or `argv` inside it, `http` or `tcp`, again and again: after `consecutiveFailures` (0: never) the try is killed and has failed',
      ),
    readinessCheck: readinessRequest
      .optional()
      .describe('The same, but it only says whether the task is `ready`'),
    killGraceSeconds: z
      .number()
      .min(0)
      .max(3600)
      .default(3)
      .describe('Between SIGTERM and SIGKILL'),
    idempotencyKey: z
      .string()
      .min(1)
      .max(256)
      .optional()
      .describe('The same key again finds the same task'),
  })
  .refine(
    ({ command, argv, image }) => !(command && argv) && (command ?? argv ?? image) !== undefined,
    {
      message: 'give either command or argv',
    },
  )
  .superRefine((request, context) => {
    const message = containerProblem(request);
    if (message !== undefined) context.addIssue({ code: 'custom', message });
  })
  .refine(({ array, stdin, terminal }) => !array || !(stdin ?? terminal), {
    message: 'an array has neither stdin nor a terminal: there are many to read, and one client',
  })
  .refine(
    ({ container, healthCheck, readinessCheck }) =>
      container?.network !== 'none' || !usesNetwork(healthCheck, readinessCheck),
    NO_NETWORK,
  )
  .refine((request) => portsNeededBy(request) <= portCountOf(request), {
    message:
      'a check needs a port that the task is not given: ask for ports (resources.ports, --ports), or name its number',
  })
  .refine(({ output, terminal }) => !(output && terminal), {
    message: 'what runs in a terminal writes there: give output or terminal, not both',
  })
  .refine((request) => request.cwdMark === undefined || request.cwd !== undefined, {
    message: 'cwdMark: name its directory as cwd',
  })
  .superRefine((request, context) => {
    const message = limitProblem(request.resources, request.limits);
    if (message !== undefined) context.addIssue({ code: 'custom', path: ['limits'], message });
  })
  // As the refinement has it, for those who read the JSON Schema.
  .meta({
    oneOf: [
      { required: ['command'] },
      { required: ['argv'] },
      { required: ['image'], properties: { command: false, argv: false } },
    ],
  });
/** A request with its defaults filled in: what the tree keeps. */
export type TaskRequest = z.output<typeof submitRequest>;

/** All in their long form. */
export function dependenciesOf({ dependsOn = [] }: Pick<SubmitInput, 'dependsOn'>): Dependency[] {
  return dependsOn.map((one) =>
    typeof one === 'string'
      ? { taskId: one, when: 'finished' }
      : { ...one, when: one.when ?? 'finished' },
  );
}

const asked = submitRequest.shape;
const amounts = resourceRequest.shape;
/** What is not named stays as it is; null takes a time away. */
export const changes = z
  .strictObject({
    queue: asked.queue.unwrap(),
    priority: asked.priority.unwrap(),
    resources: z
      .strictObject({
        cpus: amounts.cpus.unwrap(),
        mem: amounts.mem.unwrap(),
        disk: amounts.disk.unwrap(),
        gpus: amounts.gpus.unwrap(),
      })
      .partial(),
    constraints: constraints.unwrap(),
    timeoutSeconds: asked.timeoutSeconds.nullable(),
    beginAtMs: wallMs.nullable(),
    deadlineAtMs: wallMs.nullable(),
    atOnce: array.shape.atOnce,
  })
  .partial()
  .refine((given) => Object.keys(given).length > 0, 'name what is to change')
  .describe('Fields of the request, and `atOnce` of an array; null takes a time away');
export type TaskChanges = z.output<typeof changes>;
export type ProcessLimits = NonNullable<TaskRequest['limits']>;
export type SubmitInput = z.input<typeof submitRequest>;
