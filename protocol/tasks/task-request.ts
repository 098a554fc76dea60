/** The public schema of a task request, and of later changes to it. Unknown fields are rejected. */

import { z } from 'zod';
import { limits } from '../core/limits.ts';
import { constraints } from '../resources/constraints.ts';
import { resourceRequest } from '../resources/resources.ts';
import { validateRoleName } from '../resources/role-names.ts';
import { unreachableSeconds } from '../resources/unreachable-wait.ts';
import { findSourceConflict, isInsideSource, sourceFields, sourceOf } from '../sources/fields.ts';
import { parseIndices } from './arrays/index-ranges.ts';
import { callFields, findCallConflict } from './calls/call-request.ts';
import { countPorts, validateContainerRequest } from './spec/container-request.ts';
import { executionFields } from './spec/execution-settings.ts';
import { countCheckPorts, NO_NETWORK, usesNetwork } from './spec/health.ts';
import { findSecretConflict, namedSecrets } from './spec/named-secrets.ts';
import { text } from './spec/process-text.ts';
import { NO_RETRY, retryPolicy } from './spec/retry.ts';
import { sandboxPath } from './spec/sandbox-path.ts';
import { artifactsRequest, outputRequest } from './spec/task-files.ts';
import { directoryFingerprintPattern, markerFilePattern, variableName } from './spec/task-info.ts';
import { validateLimits } from './spec/task-limits.ts';
import { throttle } from './spec/throttle.ts';
import { notifyUrl } from './task-completion.ts';

const taskIdText = z
  .string()
  .regex(
    /^[A-Za-z0-9][A-Za-z0-9_-]{0,127}$/,
    'a task id: letters, digits, "_" and "-", at most 128',
  );
/** An id, or a number, which may also be sent as an integer. The master resolves numbers. */
export const taskId = z.preprocess(
  (value) => (Number.isSafeInteger(value) ? String(value) : value),
  taskIdText,
) as unknown as z.ZodType<string, string>;
const name = z
  .string()
  .regex(
    /^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/,
    'a name: letters, digits, ".", "_" and "-", at most 63',
  );

/**
 * The kernel's limit for one variable, so that any value in the submitter's environment is
 * accepted.
 */
const inherited = z
  .string()
  .max(128 * 1024)
  .refine((value) => !value.includes('\0'), 'a text without NUL');
const fileContent = z.string().max(limits.submissionBytes);

/** Gang scheduling: several ranks that start at the same time or not at all. */
export const gang = z.strictObject({
  ranks: z.int().min(1).max(limits.ranksPerTask),
  perAgent: z.int().min(1).max(limits.ranksPerTask).default(1),
});
export type Gang = z.output<typeof gang>;

const dependencyEnd = z.enum(['finished', 'failed', 'ended', 'started']);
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

/**
 * A value for `elements`: each element of this array waits for the dependency's element with the
 * same index.
 */
export const SAME_ELEMENT = 'same';
export const dependency = z.strictObject({
  taskId,
  when: dependencyEnd.default('finished'),
  elements: z.union([z.literal(SAME_ELEMENT), indices]).optional(),
  /** With SAME_ELEMENT: an element without a counterpart waits for the whole array. */
  partial: z.boolean().optional(),
  /** With SAME_ELEMENT: the entry applies only to the elements with these indices. */
  only: indices.optional(),
  /** The task begins no earlier than this long after the dependency's start or end. */
  delaySeconds: z.int().min(0).max(31_536_000).optional(),
});
export type Dependency = z.output<typeof dependency>;

const lease = z
  .strictObject({
    session: z
      .string()
      .regex(/^[0-9a-f]{16}$/, 'a session id: 16 lowercase hexadecimal digits, without "0x"')
      .optional(),
    taskId: taskId.optional(),
  })
  .refine(
    ({ session, taskId }) => (session === undefined) !== (taskId === undefined),
    'give either session or taskId',
  );

export const array = z
  .strictObject({
    indices: indices.optional(),
    values: z.array(text).min(1).max(limits.arrayElements).optional(),
    atOnce: z.int().min(1).max(limits.arrayElements).optional(),
    numbered: z.boolean().optional(),
    maxFails: z.int().min(0).max(limits.arrayElements).optional(),
  })
  .refine(
    ({ indices, values }) =>
      indices === undefined
        ? values !== undefined
        : values === undefined || values.length === parseIndices(indices)?.count,
    { message: 'give either indices or values, or as many of both' },
  );

/**
 * The descriptions are part of the API: service discovery and the generated reference show them.
 */
export const submitRequest = z
  .strictObject({
    name: name.describe(
      'A display name that can also be used to find the task; need not be unique',
    ),
    ...executionFields,
    cwd: z
      .string()
      .max(limits.pathBytes)
      .refine(
        (path) => /^\/[^\0]*$/.test(path) || isInsideSource(path),
        'an absolute directory path, or with a source a relative one without ".."',
      )
      .optional()
      .describe(
        'The working directory, as a path on the agent, or relative to the copy of `source`; default: that copy, or the sandbox',
      ),
    ...sourceFields,
    sourceOf,
    ...callFields,
    sealedEnv: z
      .record(variableName, inherited)
      .optional()
      .describe(
        'Environment variables that are shown by name only, and not compared by an idempotency key; `env` takes precedence',
      ),
    secrets: z
      .record(variableName, inherited)
      .optional()
      .describe(
        "Variables whose values are stored encrypted on the masters' disks and never appear in a znode, listing or log; not compared by an idempotency key",
      ),
    namedSecrets: namedSecrets
      .optional()
      .describe(
        "Secrets of `mesozoo secret`, which must belong to the task's owner, as variables or files. Each attempt receives the values that are current when it starts",
      ),
    cwdMarker: z
      .string()
      .refine(
        // If the client cannot create the file, as in a read-only directory, it sends the
        // directory's fingerprint instead: its inode number and timestamps.
        (marker) => markerFilePattern.test(marker) || directoryFingerprintPattern.test(marker),
        'the name of a file, ".mesozoo-" and 32 hexadecimal digits',
      )
      .optional()
      .describe(
        'The name of an empty marker file in `cwd` (`.mesozoo-` and 32 random hexadecimal digits), which the client removes after the reply, unless that has `keepsMarker`. The task runs only on agents that see this file, that is, which share the directory',
      ),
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
      .superRefine((files, context) => {
        const message = 'give either data or dataBase64; an empty file has data: ""';
        for (const [index, { data, dataBase64 }] of files.entries())
          if ((data === undefined) === (dataBase64 === undefined))
            context.addIssue({ code: 'custom', path: [index], message });
      })
      .optional()
      .describe(
        'Small files, as text or base64, that are written to the sandbox before the task starts',
      ),
    output: outputRequest
      .optional()
      .describe(
        'Files for `stdout` and `stderr`, relative to the working directory, with sbatch patterns such as `out/%a.txt`; `stdout` alone receives both streams. They are truncated unless `append` is set. With `reportsEnd`, a last line names a kill or a limit, as in Slurm',
      ),
    artifacts: artifactsRequest
      .optional()
      .describe(
        'Artifacts: files and directories that the task must create in its working directory, or else it fails. Dependent tasks receive them in `$MESOZOO_INPUTS`',
      ),
    resources: resourceRequest
      .default({ disk: 0, gpus: 0, ports: 0 })
      .describe(
        "cpus (may be fractional), mem and disk in MiB, gpus, and the number of ports. cpus defaults to 1. mem defaults to the role's `memMiBPerCpuDefault` for each cpu of a batch task, or else to half of that share of the agent's memory which the task has of its cpus, and is then not enforced",
      ),
    dependsOn: z
      .array(z.union([taskId, dependency]))
      .max(limits.dependenciesPerTask)
      .prefault([])
      .describe(
        'Ids of tasks that must finish (TASK_FINISHED) first. In `{taskId, when}`, `when` may also be "failed" (any other final state), "ended" (any final state) or "started", and `delaySeconds` postpones the task further. For an array, `elements` is "1-5", or "same" for element-wise dependencies; with `partial`, an element without a counterpart waits for the whole array, and `only` restricts the entry to these indices',
      ),
    dependsOnAny: z.boolean().optional().describe('One satisfied entry of `dependsOn` suffices'),
    beginAtMs: wallMs.optional().describe('The earliest start time (ms since 1970)'),
    deadlineAtMs: wallMs
      .optional()
      .describe('The time at which the task is killed, whether waiting or running (ms since 1970)'),
    lease: lease
      .optional()
      .describe(
        'The task is killed, whether waiting or running, when this ends: `{session}`, a NATS or ZooKeeper session, or `{taskId}`, the current or next attempt of another task',
      ),
    held: z.boolean().optional().describe('The task does not start until it is released'),
    requeue: z
      .boolean()
      .optional()
      .describe(
        'If false, an attempt that is lost with its host, drained or preempted counts toward the retry limit, and `requeue` is refused; by default the task is requeued. If true, that also happens after 300 s without its agent',
      ),
    unreachableSeconds,
    revocable: z
      .boolean()
      .optional()
      .describe(
        "If true, the task may start at idle priority on cpus that other tasks have been allocated but do not use. It becomes an ordinary task when its agent has room, and is requeued without using a retry if it starves or is evicted. Default: its role's setting",
      ),
    exclusive: z
      .boolean()
      .optional()
      .describe('The task waits for an idle agent, and is allocated all its cpus and memory'),
    labels: z
      .record(z.string().min(1).max(128), z.string().max(4096))
      .optional()
      .describe(
        'Arbitrary metadata; has no effect on scheduling, except that `mesozoo.replaceable=true` shortens the default wait for an unreachable agent to that of a service',
      ),
    singleton: z
      .boolean()
      .optional()
      .describe(
        'The task never runs at the same time as another task with the same name; the elements of an array count as one task',
      ),
    queue: z
      .string()
      .regex(
        /^[A-Za-z0-9][A-Za-z0-9._/-]{0,127}$/,
        'a role: letters, digits, ".", "_", "/" and "-", at most 128',
      )
      .refine(
        (name) => validateRoleName(name) === undefined,
        'a role: segments separated by slashes, none of them "", "." or ".."',
      )
      .default('default')
      .describe('The role in which the task is scheduled'),
    priority: z
      .int()
      .min(-1_000_000)
      .max(1_000_000)
      .default(0)
      .describe('Within a role, higher priorities run first; above 0 only for its managers'),
    constraints: constraints.describe(
      "Conditions on the agent's attributes, hostname or agentId; all must hold. Each may also be a rule of `--where`, such as `rack=r1`",
    ),
    placement: z
      .enum(['pack', 'spread'])
      .optional()
      .describe(
        'Prefers the fullest agent that fits (pack) or the emptiest (spread); default: with GPUs the agent with the fewest free ones, otherwise round robin, with agents that have GPUs last',
      ),
    array: array
      .optional()
      .describe(
        'Runs the task once per index ("1-500") or value, at most `atOnce` at a time; `{}` in the command is replaced by the value. When more than `maxFails` elements have failed, the others are killed. With `numbered`, the elements get the task numbers that follow that of the array',
      ),
    gang: gang
      .extend({ endsWithFirst: z.boolean().optional(), mpi: z.boolean().optional() })
      .optional()
      .describe(
        'Gang scheduling: `ranks` processes, each with these resources, start together, at most `perAgent` per agent. With `endsWithFirst`, the others are killed when rank 0 finishes. With `mpi: true` the ranks form one MPI world, whose output rank 0 has; with `false` each runs alone. Without `mpi`, `MPI_Init` fails',
      ),
    notify: notifyUrl
      .optional()
      .describe(
        'A webhook URL that receives the result as a JSON POST, at least once. It is stored encrypted, never shown, and not compared by an idempotency key',
      ),
    throttle: throttle
      .optional()
      .describe(
        "Of the owner's tasks with this `key`, at most `atOnce` run at a time, and at most `perSecond` start in a second",
      ),
    retry: retryPolicy
      .default(() => NO_RETRY)
      .describe(
        'The maximum number of `attempts`, and the `delaySeconds` before the second. Each further delay is `backoffFactor` (default 1) times as long, up to `maxDelaySeconds` (default: a day), and shortened at random by up to the fraction `jitter`. An attempt that fails with one of `nonRetryableExitCodes` is the last',
      ),
    idempotencyKey: z
      .string()
      .min(1)
      .max(256)
      .optional()
      .describe('Repeating a request with the same key returns the same task'),
  })
  .overwrite((request) =>
    request.function !== undefined && request.retry === NO_RETRY
      ? { ...request, inheritsRetry: true as const }
      : request,
  )
  .refine(
    ({ command, argv, image, function: called }) =>
      !(command && argv) && (command ?? argv ?? image ?? called) !== undefined,
    { message: 'give either command or argv' },
  )
  .superRefine((request, context) => {
    const conflict = findCallConflict(request);
    if (conflict !== undefined) context.addIssue({ code: 'custom', ...conflict });
  })
  .superRefine((request, context) => {
    const message = validateContainerRequest(request);
    if (message !== undefined) context.addIssue({ code: 'custom', message });
  })
  .refine(({ cwd = '/', source, sourceOf }) => cwd.startsWith('/') || Boolean(source ?? sourceOf), {
    path: ['cwd'],
    message: 'expected an absolute directory path; a relative one requires source',
  })
  .superRefine((request, context) => {
    const message = findSecretConflict(request) ?? findSourceConflict(request);
    if (message !== undefined) context.addIssue({ code: 'custom', message });
  })
  .refine(({ gang, image, sandbox }) => !(gang?.mpi && (image !== undefined || sandbox)), {
    message:
      'gang.mpi: MPI cannot be used in a container, which has no srun to start the ranks; see --no-mpi',
  })
  .refine(({ gang, resources, keepsReport }) => !(gang?.mpi && (resources.ports || keepsReport)), {
    message:
      'gang.mpi: MPI cannot be used with --ports or keepsReport, which srun takes; let the ranks choose free ports',
  })
  .refine(({ array, stdin, terminal }) => !array || !(stdin ?? terminal), {
    message: 'an array cannot have stdin or a terminal',
  })
  .refine(
    ({ container, healthCheck, readinessCheck }) =>
      container?.network !== 'none' || !usesNetwork(healthCheck, readinessCheck),
    NO_NETWORK,
  )
  .refine((request) => countCheckPorts(request) <= countPorts(request), {
    message:
      'a check needs a port that the task does not have: request ports (resources.ports, --ports), or give a port number',
  })
  .refine(({ output, terminal }) => !(output && terminal), {
    message: 'a task with a terminal writes its output there: give output or terminal, not both',
  })
  .refine((request) => request.cwdMarker === undefined || request.cwd !== undefined, {
    message: 'cwdMarker: requires cwd',
  })
  .refine(({ cwdMarker, source, sourceOf }) => !(cwdMarker && (source ?? sourceOf)), {
    message: 'cwdMarker: a task with a source needs no shared directory: omit this field',
  })
  .superRefine((request, context) => {
    const message = validateLimits(request.resources, request.limits);
    if (message !== undefined) context.addIssue({ code: 'custom', path: ['limits'], message });
  })
  .superRefine((request, context) => {
    const message = request.revocable ? findRevocableConflict(request) : undefined;
    if (message !== undefined) context.addIssue({ code: 'custom', path: ['revocable'], message });
  })
  // Repeats the first refinement for consumers of the JSON Schema.
  .meta({
    oneOf: [
      { required: ['command'] },
      { required: ['argv'] },
      { required: ['image'], properties: { command: false, argv: false } },
      { required: ['function'] },
    ],
  });
/** A request with its defaults applied, as it is stored in the tree. */
export type TaskRequest = z.output<typeof submitRequest> & {
  /** Set by the master while `resources.mem` is derived from this default of the task's role. */
  readonly memMiBPerCpu?: number | undefined;
  /** Set by the master in a call, from its function. */
  readonly retentionSeconds?: number | undefined;
  /** `owner` is set by the master if the limit is a function's, which all its callers share. */
  readonly throttle?: { readonly owner?: string | undefined } | undefined;
};

/** Returns why the task cannot run on lent cpus, where it may be killed and run again at any time. */
export function findRevocableConflict(
  request: Partial<Record<'gang' | 'exclusive' | 'stdin' | 'terminal' | 'requeue', unknown>>,
): string | undefined {
  if (request.gang) return 'a gang cannot be revocable, because its ranks wait for each other';
  if (request.exclusive) return 'an exclusive task cannot be revocable, because it runs alone';
  if (request.stdin || request.terminal)
    return 'a task with input or a terminal cannot be revocable, because its input cannot be repeated: read from a file instead';
  if (request.requeue === false)
    return 'a task that must not be requeued cannot be revocable, because it may be evicted';
  return undefined;
}

const normalizedLists = new WeakMap<object, readonly Dependency[]>();

/** Spares `normalizeDependencies` the work for a list that many tasks share, and that keeps its value. */
export function cacheNormalized(dependsOn: NonNullable<SubmitInput['dependsOn']>): void {
  normalizedLists.set(dependsOn, normalizeDependencies({ dependsOn }));
}

/** Returns the dependencies in their long form. */
export function normalizeDependencies({
  dependsOn = [],
}: Pick<SubmitInput, 'dependsOn'>): readonly Dependency[] {
  const known = normalizedLists.get(dependsOn);
  if (known !== undefined) return known;
  return dependsOn.map(
    (one): Dependency =>
      typeof one === 'string'
        ? { taskId: one, when: 'finished' }
        : { ...one, when: one.when ?? 'finished' },
  );
}

const requestFields = submitRequest.shape;
const amounts = resourceRequest.shape;
/** Omitted fields keep their value; null clears a time. */
export const changes = z
  .strictObject({
    name,
    labels: requestFields.labels.unwrap(),
    dependsOn: requestFields.dependsOn.unwrap(),
    dependsOnAny: z.boolean(),
    singleton: z.boolean(),
    requeue: z.boolean(),
    queue: requestFields.queue.unwrap(),
    priority: requestFields.priority.unwrap(),
    resources: z
      .strictObject({
        cpus: amounts.cpus.unwrap(),
        mem: amounts.mem.unwrap(),
        disk: amounts.disk.unwrap(),
        gpus: amounts.gpus.unwrap(),
      })
      .partial(),
    constraints: constraints.unwrap(),
    timeoutSeconds: requestFields.timeoutSeconds.nullable(),
    beginAtMs: wallMs.nullable(),
    deadlineAtMs: wallMs.nullable(),
    atOnce: array.shape.atOnce,
    maxFails: array.shape.maxFails.nullable(),
  })
  .partial()
  .refine((fields) => Object.keys(fields).length > 0, 'give at least one field to change')
  .describe(
    'Fields of the request, and `atOnce` and `maxFails` of an array; null clears a time or `maxFails`, and `labels` are merged',
  );
export type TaskChanges = z.output<typeof changes>;
export type ProcessLimits = NonNullable<TaskRequest['limits']>;
export type NamedSubmitInput = z.input<typeof submitRequest>;
/** A call without a name gets that of its function, before the schema applies (parse-submission.ts). */
export type SubmitInput = Omit<NamedSubmitInput, 'name'> &
  (Pick<NamedSubmitInput, 'name'> | { name?: string | undefined; function: string });
