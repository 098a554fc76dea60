/**
 * The options of a process: from its arguments (`--member 1`), else from its environment (`MESOZOO_MEMBER=1`), else
 * a default. Secrets come from the environment alone: everybody may read the arguments of a process.
 */
import { randomBytes } from 'node:crypto';
import { hostname } from 'node:os';
import { z } from 'zod';
import { defaultTiming } from '../../actors/master/options.ts';
import { defaultLeastOffer } from '../../actors/master/scheduling/allocator/least-offer.ts';
import { policyNames } from '../../actors/master/scheduling/policies/contract.ts';
import { logLevels } from '../../protocol/cluster/log-api.ts';
import { MesozooError } from '../../protocol/core/errors.ts';
import type { MasterId, MemberId } from '../../protocol/core/ids.ts';
import { limits } from '../../protocol/core/limits.ts';
import { isOwnName, type PortRange, scalarNames } from '../../protocol/resources/resources.ts';
import { attributes, ownResources } from '../agent/host/agent-traits.ts';

const token = z
  .string()
  .regex(/^[A-Za-z0-9][A-Za-z0-9_-]{0,62}$/, 'letters, digits, "_" and "-", at most 63');
const secret = z.string().min(1).max(256);
const whole = z.coerce.number().int();
const amount = z.coerce.number().min(0);
const seconds = z.coerce.number().min(0.1).max(31_536_000);
const days = z.coerce.number().gt(0).max(3650);
const port = whole.min(0).max(65_535);
const member = whole
  .min(1)
  .max(255)
  .transform((value) => value as MemberId);

/** `31000-32000`, several with commas between them. */
const portRanges = z
  .string()
  .regex(/^\d+-\d+(,\d+-\d+)*$/, 'ranges of ports, for example 31000-32000')
  .transform((value) =>
    value.split(',').map((range): PortRange => {
      const [first, last] = range.split('-').map(Number) as [number, number];
      return [first, last];
    }),
  )
  .refine((ranges) => ranges.every(([first, last]) => first <= last && last <= 65_535), {
    message: 'the first port of a range must not be above the last',
  })
  .refine((ranges) => ranges.every((range, index) => !ranges.slice(index + 1).some(meets(range))), {
    message: 'the ranges must not overlap',
  });

function newMasterId(): string {
  const name = (hostname().split('.')[0] as string)
    .replace(/^[^A-Za-z0-9]+|[^\w-]/g, '')
    .slice(0, 50);
  return `${name || 'master'}-${randomBytes(4).toString('hex')}`;
}

function meets([first, last]: PortRange): (other: PortRange) => boolean {
  return ([otherFirst, otherLast]) => first <= otherLast && otherFirst <= last;
}

/** `cpus:0.01|mem:32`: all amounts of one of these, as Mesos writes its --min_allocatable_resources. */
const leastOffer = z
  .string()
  .regex(
    /^[^:;|]+:\d+(\.\d+)?([;|][^:;|]+:\d+(\.\d+)?)*$/,
    'names and amounts, for example cpus:0.01|mem:32 or cpus:1;mem:512',
  )
  .transform((value) =>
    value.split('|').map((amounts) =>
      Object.fromEntries(
        amounts.split(';').map((pair): [string, number] => {
          const [name, amount] = pair.split(':') as [string, string];
          return [name.trim(), Number(amount)];
        }),
      ),
    ),
  )
  .refine((least) => least.flatMap(Object.keys).every((name) => isScalar(name)), {
    message: 'expected cpus, mem, disk, gpus or names of your own',
  })
  // An offer of nothing could be made again and again.
  .refine((least) => least.flatMap(Object.values<number>).every((amount) => amount >= 0.001), {
    message: 'every amount must be 0.001 or more',
  });

function isScalar(name: string): boolean {
  return (scalarNames as readonly string[]).includes(name) || isOwnName(name);
}

function notAbove<Name extends string>(lower: Name, upper: Name) {
  return [
    (config: Readonly<Record<Name, number>>) => config[lower] <= config[upper],
    {
      error: ({ input }: { input?: unknown }) => {
        const config = input as Readonly<Record<Name, number>>;
        return `${argumentOf(lower)} (${config[lower]}) must not be above ${argumentOf(upper)} (${config[upper]})`;
      },
    },
  ] as const;
}

function requireAgentSecrets(
  config: Readonly<Record<string, unknown>>,
  context: z.RefinementCtx,
): void {
  const needed = config.machine === undefined ? ['natsSecret', 'systemSecret'] : ['machineSecret'];
  for (const field of needed)
    if (config[field] === undefined)
      context.addIssue({ code: 'custom', path: [field], message: 'is missing' });
}

const common = {
  cluster: token.default('mz'),
  nats: z.string().min(1).default('nats://127.0.0.1:4222'),
  logLevel: z.enum(logLevels).default('info'),
  logFile: z.string().min(1).optional(),
  /** Touched every second while the process does its work, and only then: for health checks (ready-file.ts). */
  readyFile: z.string().min(1).optional(),
  /** Of the NATS user of the role. */
  natsSecret: secret,
  /** Guards the system's znodes: the digest identity is `system:<secret>`. */
  systemSecret: secret,
};

/** HTTP, for monitors and the clients of Mesos; `port` is where. One that is taken is missed, and nothing else. */
const pages = {
  http: z.enum(['on', 'off']).default('on'),
  httpHost: z.string().min(1).default('127.0.0.1'),
  /** By which clients ask for it, beside its addresses and `hostname`. */
  httpNames: z
    .string()
    .regex(/^[\w.-]+(,[\w.-]+)*$/, 'names, for example leader.mesos,mesos.example.org')
    .transform((value) => value.split(','))
    .default([]),
  /** The path of Mesos' file of principals and secrets. */
  credentials: z.string().min(1).optional(),
  /** The password of the principal `client`, beside those. */
  httpSecret: secret.optional(),
  /** Who gets in where there is neither. Without it as at NATS: see `guardedLikeNats`. */
  httpAnonymous: z.enum(['loopback', 'all', 'none']).optional(),
};

const schemas = {
  coord: z
    .strictObject({
      ...common,
      member,
      data: z.string().min(1),
      /** Where ZooKeeper's clients connect. */
      zookeeperPort: port.optional(),
      zookeeperHost: z.string().min(1).optional(),
      /** Where their secureClientPort, admin.serverPort and metricsProvider.httpPort are, if not where zooCfg says. */
      zookeeperSecurePort: port.optional(),
      zookeeperAdminPort: port.optional(),
      zookeeperMetricsPort: port.optional(),
      zooCfg: z.string().min(1).optional(),
      /** Both together create a cluster: only for its very first start. */
      bootstrapCluster: token.optional(),
      bootstrapMembers: z
        .string()
        .regex(/^\d+(,\d+)*$/, 'member numbers, for example 1,2,3')
        .transform((value) => value.split(',').map((id) => member.parse(id)))
        .optional(),
    })
    .refine(
      (config) =>
        (config.bootstrapCluster === undefined) === (config.bootstrapMembers === undefined),
      { message: 'bootstrap-cluster and bootstrap-members belong together' },
    ),
  master: z
    .strictObject({
      ...common,
      ...pages,
      /** New at each start, as in Mesos; the name makes it readable. */
      id: token.default(newMasterId).transform((value) => value as MasterId),
      hostname: z.string().min(1).default(hostname()),
      /** Told to clients. Without it that of `httpHost`, or one of the machine. */
      ip: z.union([z.ipv4(), z.ipv6()]).optional(),
      port: port.default(5050),
      executor: z.enum(['process', 'noop']).default('process'),
      policy: z.enum(policyNames).default('fcfs'),
      /** The directory of its copy of the history; without one that is small, and in memory. */
      history: z.string().min(1).optional(),
      /** How long and how much of ended tasks is kept, and how many of the latest stay in the tree. */
      historyDays: days.default(7),
      historyMib: amount.optional(),
      endedTasksInTree: whole.min(0).max(50_000).default(10_000),
      /** Of the owner `local`; without it the one that the master runs as. */
      account: z.string().min(1).max(256).optional(),
      /** A leader that is silent for so long is replaced. */
      sessionTimeoutSeconds: z.coerce
        .number()
        .min(limits.sessionTimeoutMinMs / 1000)
        .max(limits.sessionTimeoutMaxMs / 1000)
        .default(defaultTiming.sessionTimeoutMs / 1000),
      /** So long after its start it lets another master be the first to stand for election. */
      standBackSeconds: seconds.optional(),
      /** Until the tasks of an unreachable agent are lost: of one that has said that it restarts, and of any other. */
      agentRestartSeconds: seconds.default(defaultTiming.agentRestartTimeoutMs / 1000),
      agentRemoveSeconds: seconds.optional(),
      /** Until an offer that nobody answers is taken back, and the same while a request waits for room. */
      offerTimeoutSeconds: seconds.default(30),
      offerTimeoutContendedSeconds: seconds.default(2),
      /** For which a framework is not offered again what it has refused: where it says nothing, and at the most. */
      refuseSeconds: seconds.default(5),
      refuseSecondsMax: seconds.default(31_536_000),
      /** What an agent must have free to be offered. */
      minAllocatableResources: leastOffer.default(() => [...defaultLeastOffer]),
    })
    .refine(...notAbove('offerTimeoutContendedSeconds', 'offerTimeoutSeconds'))
    .refine(...notAbove('refuseSeconds', 'refuseSecondsMax')),
  agent: z
    .strictObject({
      ...common,
      ...pages,
      /** The name under which the machine has joined. With it `machineSecret` stands for the secrets that others share. */
      machine: token.optional(),
      machineSecret: secret.optional(),
      /** Paths of PEM files: the key of that machine, by which NATS knows it, and the authority of its cluster. */
      natsKey: z.string().min(1).optional(),
      natsCa: z.string().min(1).optional(),
      natsSecret: secret.optional(),
      systemSecret: secret.optional(),
      port: port.default(5051),
      /** Of that port, as other agents reach it, where that is not by `httpHost` or the host's name. */
      url: z.url({ protocol: /^http$/ }).optional(),
      /** Told to frameworks, as its own and its tasks'. Without it that of `httpHost`, or one of the machine. */
      ip: z.union([z.ipv4(), z.ipv6()]).optional(),
      name: token.optional(),
      hostname: z.string().min(1).default(hostname()),
      data: z.string().min(1),
      cpus: amount.optional(),
      mem: amount.optional(),
      disk: amount.optional(),
      /** Without it all that `nvidiaSmi` names. */
      gpus: whole.min(0).max(1024).optional(),
      nvidiaSmi: z.string().min(1).default('nvidia-smi'),
      gpuDevices: z.string().min(1).default('/dev'),
      /** Those that programs outside the cluster compute on. */
      busyGpus: z.enum(['skip', 'give']).default('skip'),
      ports: portRanges.optional(),
      resources: ownResources.default({}),
      /** `cleanup`: it ends the tasks that a former run has left, and exits. */
      recover: z.enum(['reconnect', 'cleanup']).default('reconnect'),
      /** On SIGTERM. `requeue` is for an agent whose tasks would die with it, as in a container. */
      tasksAtStop: z.enum(['keep', 'requeue', 'end']).default('keep'),
      /** What is found on the machine is shared by so many agents. */
      agentsOnMachine: whole.min(1).max(1000).default(1),
      /** Which of them this is: for its part of the GPUs. */
      agentNumber: whole.min(1).max(1000).optional(),
      attributes: attributes.default({}),
      /** Of Docker's engine. */
      dockerSocket: z
        .string()
        .regex(/^(\/.+|off)$/, 'the path of a socket, or off')
        .default(
          /^unix:\/\/(.+)/.exec(process.env.DOCKER_HOST ?? '')?.[1] ?? '/var/run/docker.sock',
        ),
      /** What every account may mount into a container, beside what is its own. */
      containerMounts: z
        .string()
        .regex(/^\/[^,:]*(:ro)?(,\/[^,:]*(:ro)?)*$/, 'directories such as /scratch,/data:ro')
        .transform((text) =>
          text
            .split(',')
            .map((one) => ({ path: one.split(':')[0]!, readOnly: one.endsWith(':ro') })),
        )
        .optional(),
      /** Limits are enforced as far as the machine can, or the agent does not start without all, or none is. */
      isolation: z.enum(['auto', 'required', 'none']).default('auto'),
      /** The cgroup in which it makes those of tasks, as /proc/self/cgroup would name it; else where it is itself. */
      cgroupRoot: z
        .string()
        .regex(
          /^(\/?[^/.\t\n][^/\t\n]*)?(\/[^/.\t\n][^/\t\n]*)*\/?$/,
          'a cgroup, for example /batch/anna',
        )
        .optional(),
      /** How long and how much of the sandboxes of ended tasks is kept; without a size, a quarter of `disk`. */
      outputDays: days.default(7),
      outputMib: amount.optional(),
      /** So much of the end of a task's stdout is kept, and of its stderr. */
      streamMib: whole.min(1).default(100),
      /** Of the `uris` of one task: their size where it names no disk, their time, and the time without progress. */
      fetchMib: whole.min(1).default(10_240),
      fetchSeconds: whole.min(1).max(604_800).default(3600),
      fetchStallSeconds: whole.min(1).max(604_800).default(60),
      fetchCacheMib: whole.min(0).default(2048),
    })
    .superRefine(requireAgentSecrets, { when: () => true }),
} as const;

export type ProcessKind = keyof typeof schemas;
export type ProcessConfig<Kind extends ProcessKind> = z.output<(typeof schemas)[Kind]>;

/** Throws MesozooError BAD_ARGUMENT that names every argument that is wrong, missing or unknown. */
export function readConfig<Kind extends ProcessKind>(
  kind: Kind,
  args: readonly string[],
  env: Readonly<Record<string, string | undefined>>,
): ProcessConfig<Kind> {
  const schema = schemas[kind];
  const fields = Object.keys((schema as unknown as { shape: Record<string, unknown> }).shape);
  const raw: Record<string, string> = {};
  for (const field of fields) {
    const value = env[`MESOZOO_${field.replace(/[A-Z]/g, (upper) => `_${upper}`).toUpperCase()}`];
    if (value !== undefined && value !== '') raw[field] = value;
  }
  Object.assign(raw, readArguments(args));
  const roleSecret = env[`MESOZOO_${kind.toUpperCase()}_SECRET`];
  if (roleSecret !== undefined) raw.natsSecret = roleSecret;
  const result = schema.safeParse(raw);
  if (!result.success) throw new MesozooError('BAD_ARGUMENT', explain(kind, result.error));
  return result.data as ProcessConfig<Kind>;
}

function readArguments(args: readonly string[]): Record<string, string> {
  const values: Record<string, string> = {};
  for (let index = 0; index < args.length; index += 2) {
    const [name, value] = [args[index] ?? '', args[index + 1]];
    if (!/^--[a-z][a-z-]*$/.test(name) || value === undefined)
      throw new MesozooError(
        'BAD_ARGUMENT',
        `expected "--name value", got ${JSON.stringify(name)}`,
      );
    const field = name.slice(2).replace(/-([a-z])/g, (_, letter: string) => letter.toUpperCase());
    if (field.endsWith('Secret'))
      throw new MesozooError('BAD_ARGUMENT', `${name} belongs into the environment, not here`);
    values[field] = value;
  }
  return values;
}

function explain(kind: ProcessKind, error: z.ZodError): string {
  return error.issues
    .map((issue) => {
      if (issue.code === 'unrecognized_keys')
        return `${issue.keys.map(argumentOf).join(', ')}: no such argument of a ${kind}`;
      const field = issue.path[0];
      if (field === undefined) return issue.message;
      if (field === 'natsSecret') return `MESOZOO_${kind.toUpperCase()}_SECRET: ${issue.message}`;
      if (field === 'machineSecret') return `MESOZOO_MACHINE_SECRET: ${issue.message}`;
      if (field === 'systemSecret') return `MESOZOO_SYSTEM_SECRET: ${issue.message}`;
      return `${argumentOf(String(field))}: ${issue.message}`;
    })
    .join('; ');
}

function argumentOf(field: string): string {
  return `--${field.replace(/[A-Z]/g, (upper) => `-${upper.toLowerCase()}`)}`;
}
