/**
 * The public schema of a service: the settings of a task, plus how many instances run, how they are
 * reached and how they are replaced. Unknown fields are rejected.
 */

import { z } from 'zod';
import { AUTO, orAuto } from '../core/auto.ts';
import { limits } from '../core/limits.ts';
import { arePathsDisjoint } from '../resources/volumes.ts';
import { probeKinds } from '../tasks/spec/check-kinds.ts';
import { countPorts } from '../tasks/spec/container-request.ts';
import {
  countCheckPorts,
  serviceHealthRequest,
  serviceReadinessRequest,
} from '../tasks/spec/health.ts';
import { listSecretVariables } from '../tasks/spec/named-secrets.ts';
import { sandboxPath } from '../tasks/spec/sandbox-path.ts';
import { taskSignals } from '../tasks/spec/signals.ts';
import { NOT_INHERITABLE, variableName } from '../tasks/spec/task-info.ts';
import { submitRequest, type TaskRequest } from '../tasks/task-request.ts';
import { resolveAuto, type WrittenService } from './auto-values.ts';
import { configKey } from './config-api.ts';
import {
  findPortConflicts,
  findServedPort,
  networkFields,
  requestPorts,
  resolveCheckPort,
  toPortSettings,
} from './network-spec.ts';
import type { PortSettings } from './ports.ts';
import { describeInterpolation, findReferenceErrors, type Interpolation } from './references.ts';
import { commandResources, hasOneCommand } from './spec/commands.ts';
import { runAs } from './spec/container-user.ts';
import { findFunctionErrors, functionFields } from './spec/functions.ts';
import { hasVolumes } from './spec/image-volumes.ts';
import { keepsContainer } from './spec/kept-container.ts';
import {
  findLifecycleErrors,
  type LifecycleSettings,
  lifecycleFields,
  toLifecycleSettings,
} from './spec/lifecycle.ts';
import { applicationName, findNameErrors, serviceName } from './spec/names.ts';
import {
  findNetworkOverlaps,
  type PrivateNetworkSettings,
  publishesSeveralPorts,
} from './spec/networks.ts';
import { findVolumeErrors, getScope, listVolumes, serviceVolume } from './spec/volumes.ts';
import { toWorkerArgv } from './spec/worker-command.ts';
import { SERVICE_GRACE_SECONDS } from './stop-policy.ts';

export const PER_AGENT = 'per-agent';
const COUNT_EXPECTED = `expected a number from 0 to ${limits.instancesPerService}, or "${PER_AGENT}"`;
const instances = z.int().min(0).max(limits.instancesPerService);
export const instanceCount = z.union([instances, z.literal(PER_AGENT)], { error: COUNT_EXPECTED });
export type InstanceCount = z.output<typeof instanceCount>;

const seconds = z.number().min(0).max(86_400);

const update = z.strictObject({
  maxSurge: orAuto(instances).describe(
    'How many instances may run beyond `count`; `auto`: 1 and those that are slow to stop, or 0 with volumes, `networks`, `singleton`, or a program without ports that may end',
  ),
  maxUnavailable: orAuto(instances).describe(
    'How many instances of `count` may be missing; `auto`: 0, or 1 without surge or without room for it',
  ),
  canary: instances
    .default(0)
    .describe('Starts this many additional instances of a new version, and waits for `promote`'),
  minReadySeconds: orAuto(seconds).describe(
    'How long a new instance must stay ready before it replaces an old one, and after a crash at least 10; `auto`: 10 without a check; otherwise 1, and the last old instance stays until a new one has lasted for 5',
  ),
  deadlineSeconds: seconds
    .default(300)
    .describe('A deployment fails when no further instance becomes available for this long'),
  autoRollback: z
    .boolean()
    .default(true)
    .describe('A failed deployment returns to the last good version'),
});

const shutdown = z.strictObject({
  delaySeconds: orAuto(seconds).describe(
    'The least time between leaving discovery and the stop signal, for clients that bypass the proxy; `auto`: 3 with `traefik`; otherwise 1, or 0 without ports or in an outage',
  ),
  timeoutSeconds: seconds
    .default(30)
    .describe('How long connections through the proxy may postpone the stop signal'),
});

const configMapping = z
  .strictObject({
    key: configKey.describe('A key of `mesozoo config`'),
    env: variableName.optional().describe('The variable that receives the value'),
    file: sandboxPath.optional().describe('The file in the sandbox that receives the value'),
    onChange: z
      .enum(['rollout', 'signal', 'none'])
      .default('rollout')
      .describe(
        '`rollout` deploys a new version. `signal` replaces the file and sends `signal`. `none` only replaces the file; a variable changes at the next start',
      ),
    signal: z.enum(taskSignals).optional().describe('With `onChange: signal`; default: SIGHUP'),
  })
  .refine(({ env, file }) => (env === undefined) !== (file === undefined), 'give env or file')
  .refine(({ env, onChange }) => env === undefined || onChange !== 'signal', {
    path: ['onChange'],
    message: 'a running process cannot receive a new variable: use a file, or onChange: rollout',
  })
  .refine(({ signal, onChange }) => signal === undefined || onChange === 'signal', {
    path: ['signal'],
    message: 'requires onChange: signal',
  });
export type ConfigMapping = z.output<typeof configMapping>;

const beforeDeploy = z
  .strictObject({
    command: submitRequest.shape.command,
    argv: submitRequest.shape.argv,
    timeoutSeconds: seconds.gt(0).default(600).describe('The time limit, from its start'),
    resources: commandResources,
  })
  .refine(hasOneCommand, 'give either command or argv');

const file = submitRequest.shape.files.unwrap().element.extend({
  template: z.boolean().optional().describe('References `${{ … }}` in the text are filled in'),
});

/** Every setting of a task, except those of a task that ends or has a client. */
const taskFields = z.object(submitRequest.shape).omit({
  array: true,
  artifacts: true,
  beginAtMs: true,
  cwdMarker: true,
  deadlineAtMs: true,
  dependsOn: true,
  dependsOnAny: true,
  function: true,
  gang: true,
  held: true,
  idempotencyKey: true,
  inheritsRetry: true,
  input: true,
  lease: true,
  notify: true,
  requeue: true,
  retry: true,
  revocable: true,
  singleton: true,
  sourceOf: true,
  stdin: true,
  terminal: true,
  throttle: true,
  unreachableSeconds: true,
}).shape;

const fields = z.strictObject({
  ...taskFields,
  name: serviceName.describe('Unique in the cluster, and the first label of the DNS name'),
  application: applicationName
    .optional()
    .describe('The application that the service belongs to; `name` is then `<application>-…`'),
  ...functionFields,
  count: instanceCount
    .optional()
    .describe(
      'The number of instances, or one on every agent that satisfies the constraints; default: the current count, or 1',
    ),
  singleton: z
    .boolean()
    .optional()
    .describe(
      'At most one process: none starts until the previous one is known to have ended, or its agent is marked as gone',
    ),
  runAs,
  namedSecrets: taskFields.namedSecrets.describe(
    "Secrets of `mesozoo secret`, which must belong to the service's owner, as variables or files. A new value is deployed",
  ),
  killGraceSeconds: taskFields.killGraceSeconds
    .unwrap()
    .default(SERVICE_GRACE_SECONDS)
    .describe('The grace period between the stop signal and SIGKILL'),
  healthCheck: serviceHealthRequest
    .optional()
    .describe('An instance that fails it too often is restarted'),
  readinessCheck: serviceReadinessRequest
    .optional()
    .describe(
      'Only instances that pass are in discovery. Default: the probe of `healthCheck`, the `HEALTHCHECK` of the image, or with `listen` or `traefik` a TCP connect to the first port that they forward to',
    ),
  volumes: z
    .array(serviceVolume)
    .max(limits.volumesPerTask)
    .optional()
    .describe(
      'With `sizeMiB`, each instance gets its own volume `<service>-<name>-<index>`. Without it, all instances share the volume `name`; see `scope`',
    ),
  ...networkFields,
  config: z
    .array(configMapping)
    .max(limits.configKeysPerService)
    .default([])
    .describe('Maps configuration keys to variables or files'),
  ...lifecycleFields,
  beforeDeploy: beforeDeploy
    .optional()
    .describe(
      "A command that runs once for each new version, with that version's settings, before any instance is replaced",
    ),
  interpolate: z
    .boolean()
    .optional()
    .describe(
      'Fills in references `${{ … }}` in command, argv, env, checks, beforeDeploy and templates. In a file with `services` or `variables`, the default is true',
    ),
  files: z
    .array(file)
    .max(limits.filesPerTask)
    .optional()
    .describe(submitRequest.shape.files.description!),
  update: update.prefault({}).describe('How instances are replaced'),
  shutdown: shutdown.prefault({}).describe('What happens before an instance gets its stop signal'),
});
export type ServiceSpec = z.output<typeof fields>;
export type ServiceInput = z.input<typeof fields>;

export const serviceSpec = fields
  .superRefine((spec, context) => {
    // The checks below combine fields, and rely on each being valid.
    if (context.issues.length > 0) return;
    const { task, settings } = splitSpec(spec);
    const service = { request: task, settings };
    const { healthCheck } = resolveAuto(service);
    const taskIssues = submitRequest.safeParse({
      ...task,
      healthCheck,
      volumes: listVolumes(spec, 0),
    }).error;
    const conflicts = [...findPortConflicts(spec), ...findConflicts(service)];
    const [issue] = [
      ...findNameErrors(spec),
      ...findFunctionErrors(spec),
      ...findVolumeErrors(spec),
      ...conflicts,
      ...findLifecycleErrors(spec),
      ...findOverlaps(service, spec.count),
      ...(taskIssues?.issues ?? []),
      ...findReferenceErrors(spec),
    ];
    if (issue) context.addIssue({ code: 'custom', path: issue.path, message: issue.message });
  })
  .meta({
    oneOf: [
      { required: ['command'] },
      { required: ['argv'] },
      { required: ['image'], properties: { command: false, argv: false } },
      { required: ['functions'] },
    ],
  });

/** The settings of a service that are not those of a task. `resolveAuto` interprets their `auto`. */
export interface ServiceSettings
  extends PortSettings,
    LifecycleSettings,
    PrivateNetworkSettings,
    Pick<ServiceSpec, 'name' | 'traefik' | 'config' | 'volumes'> {
  readonly application?: string | undefined;
  readonly singleton?: true;
  readonly runAs?: ServiceSpec['runAs'];
  readonly beforeDeploy?: ServiceSpec['beforeDeploy'];
  readonly interpolation?: Interpolation;
  readonly healthCheck?: ServiceSpec['healthCheck'];
  readonly update: ServiceSpec['update'];
  readonly shutdown: ServiceSpec['shutdown'];
}

/** Splits off the task that each instance runs. The task gets its health check at its launch. */
export function splitSpec(spec: ServiceSpec): { task: TaskRequest; settings: ServiceSettings } {
  const { functions, concurrency, ...written } = spec;
  const { application, beforeDeploy, interpolate, files, healthCheck, ...own } = written;
  const { listen, protocol, domains, ports, ...rest } = { ...own, ...requestPorts(spec) };
  const { count, traefik, config, volumes, update, shutdown, singleton, ...others } = rest;
  const { restart, maxRestarts, imageHealthCheck, runAs, networks, hostPorts, ...task } = others;
  const readinessCheck = resolveCheckPort(spec, spec.readinessCheck ?? buildDefaultReadiness(spec));
  const interpolation = describeInterpolation(spec);
  // A key that a reference names is pinned and rolled out like one that is mapped.
  const referenced = (interpolation?.configKeys ?? [])
    .filter((key) => !config.some((one) => one.key === key && one.onChange === 'rollout'))
    .map((key): ConfigMapping => ({ key, onChange: 'rollout' }));
  return {
    // The service restarts an instance itself, as a new task.
    task: {
      ...task,
      ...(functions && { argv: toWorkerArgv(functions, concurrency) }),
      files: files?.map(({ template, ...content }) => content),
      readinessCheck: readinessCheck && toTaskReadiness(readinessCheck),
      dependsOn: [],
      requeue: false,
      retry: { attempts: 1, delaySeconds: 1 },
    },
    settings: {
      name: spec.name,
      application,
      ...toPortSettings(spec, readinessCheck),
      traefik,
      networks,
      hostPorts,
      config: [...config, ...referenced],
      volumes,
      beforeDeploy,
      interpolation,
      ...toLifecycleSettings(spec),
      runAs,
      singleton: singleton || undefined,
      healthCheck: resolveCheckPort(spec, healthCheck),
      update,
      shutdown,
    },
  };
}

function toTaskReadiness({
  consecutiveFailures,
  ...check
}: NonNullable<ServiceSpec['readinessCheck']>) {
  return consecutiveFailures === AUTO ? check : { ...check, consecutiveFailures };
}

function buildDefaultReadiness(spec: ServiceSpec): ServiceSpec['readinessCheck'] {
  if (spec.functions !== undefined) return undefined;
  if (spec.healthCheck !== undefined) {
    const { healthCheck } = spec;
    const probe = Object.fromEntries(probeKinds.map((kind) => [kind, healthCheck[kind]]));
    return serviceReadinessRequest.parse({ ...probe, timeoutSeconds: healthCheck.timeoutSeconds });
  }
  const index = findServedPort(spec);
  // Either no port receives requests, or a container on a private network publishes several. It may
  // leave some of those closed, such as a debugger's, so none shows that it is ready.
  if (index === undefined || publishesSeveralPorts(spec)) return undefined;
  return serviceReadinessRequest.parse({ tcp: { port: `PORT${index}` } });
}

/** Whether an index must never have two instances at once. */
export function isExclusive(service: WrittenService): boolean {
  const { singleton, networks } = service.settings;
  if (singleton || networks) return true;
  const hasFiles = hasVolumes(service) || keepsContainer(service.request.container);
  return hasFiles && resolveAuto(service).update.maxSurge === 0;
}

/** Yields the settings that would run two processes where only one may run. */
export function* findOverlaps(service: WrittenService, count?: InstanceCount) {
  const { singleton, volumes } = service.settings;
  const { update } = resolveAuto(service);
  const hasOwnVolume = volumes?.some((one) => getScope(one) === 'instance');
  const rule = singleton
    ? 'a singleton has at most one process'
    : 'two versions must not write to the volume of one instance at once';
  for (const field of ['maxSurge', 'canary'] as const)
    if ((singleton || hasOwnVolume) && update[field] > 0)
      yield { path: ['update', field], message: `${rule}: use 0` };
  if (singleton && (count === PER_AGENT || (count ?? 1) > 1))
    yield { path: ['count'], message: `${rule}: use 1` };
  yield* findNetworkOverlaps(service.settings, update, count);
}

function* findConflicts(service: WrittenService) {
  const { settings } = service;
  const { update, healthCheck } = resolveAuto(service);
  const task = { ...service.request, healthCheck };
  const { config, volumes = [] } = settings;
  const at = (message: string, ...path: (string | number)[]) => ({ path, message });
  for (const field of ['listen', 'traefik'] as const)
    if (settings[field] !== undefined && countPorts(task) === 0)
      yield at('requests are forwarded to $PORT0: set resources.ports to 1 or more', field);
  for (const field of ['healthCheck', 'readinessCheck'] as const) {
    const needed = countCheckPorts({ [field]: task[field] });
    if (needed > countPorts(task))
      yield at(`it checks $PORT${needed - 1}: set resources.ports to ${needed} or more`, field);
  }
  if (settings.runAs && task.image === undefined) yield at('only with an image', 'runAs');
  if (update.maxSurge + update.maxUnavailable === 0)
    yield at('no instance could be replaced without surge: use 1', 'update', 'maxUnavailable');
  if (update.deadlineSeconds <= update.minReadySeconds)
    yield at('must be greater than minReadySeconds', 'update', 'deadlineSeconds');
  const variables = Object.keys({ ...task.env, ...task.sealedEnv, ...task.secrets });
  variables.push(...listSecretVariables(task));
  const paths = [
    ...(task.namedSecrets ?? []).flatMap(({ file }) => file ?? []),
    ...(task.files ?? []).map(({ path }) => path),
    ...volumes.map(({ name, path = name }) => path),
  ];
  for (const [index, { env, file }] of config.entries()) {
    if (env !== undefined && variables.includes(env))
      yield at(`the variable ${env} is set twice: remove one`, 'config', index, 'env');
    // Values travel like an inherited environment, so the agent would drop or overwrite these.
    if (env !== undefined && (NOT_INHERITABLE.test(env) || env === 'HOSTNAME'))
      yield at(`the variable ${env} is reserved: choose another name`, 'config', index, 'env');
    if (file !== undefined && paths.some((path) => !arePathsDisjoint([path, file])))
      yield at(`${file} overlaps another file or volume: move it`, 'config', index, 'file');
    if (env !== undefined) variables.push(env);
    if (file !== undefined) paths.push(file);
  }
}
