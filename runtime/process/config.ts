/**
 * Parses the options of a server process. Arguments (`--member 1`) override environment variables
 * (`MESOZOO_MEMBER=1`), which override defaults. Secrets are accepted only from the environment,
 * because any local user can read a process's arguments.
 */
import { randomBytes } from 'node:crypto';
import { hostname } from 'node:os';
import { z } from 'zod';
import { defaultTiming } from '#actors/master/config/options.ts';
import { defaultMinAllocatable } from '#actors/master/scheduling/placement/min-allocatable.ts';
import { policyNames } from '#actors/master/scheduling/policies/contract.ts';
import { logLevels } from '#protocol/cluster/log-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { MasterId, MemberId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import { isCustomName, type PortRange, scalarNames } from '#protocol/resources/resources.ts';
import { DEFAULT_DNS_PORT } from '#protocol/services/catalog.ts';
import { attributes, customResources, healthCheck } from './agent-attributes.ts';
import { convertUnit } from './option-units.ts';
import { parseReplyPrefixes } from './reply-prefixes.ts';

const token = z
  .string()
  .regex(/^[A-Za-z0-9][A-Za-z0-9_-]{0,62}$/, 'letters, digits, "_" and "-", at most 63');
const secret = z.string().min(1, 'is missing').max(256);
const integer = z.coerce.number().int();
const amount = z.coerce.number().min(0);
const seconds = z.coerce.number().min(0.1).max(31_536_000);
/** The longest time that a preemption, drain or stop waits after a task's warning signal. */
const warningSecondsMax = amount.max(86_400).default(defaultTiming.warningMsMax / 1000);
const days = z.coerce.number().gt(0).max(3650);
const port = integer.min(0).max(65_535);
const member = integer
  .min(1)
  .max(255)
  .transform((value) => value as MemberId);

/** Comma-separated ranges such as `31000-32000`. */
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
  .refine(
    (ranges) => ranges.every((range, index) => !ranges.slice(index + 1).some(overlaps(range))),
    {
      message: 'the ranges must not overlap',
    },
  );

function generateMasterId(): string {
  const name = (hostname().split('.')[0] as string)
    .replace(/^[^A-Za-z0-9]+|[^\w-]/g, '')
    .slice(0, 50);
  return `${name || 'master'}-${randomBytes(4).toString('hex')}`;
}

function overlaps([first, last]: PortRange): (other: PortRange) => boolean {
  return ([otherFirst, otherLast]) => first <= otherLast && otherFirst <= last;
}

/**
 * Alternatives such as `cpus:0.01|mem:32`, in the syntax of Mesos' --min_allocatable_resources. All
 * amounts of one alternative must be available.
 */
const minAllocatable = z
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
  .refine((alternatives) => alternatives.flatMap(Object.keys).every((name) => isScalar(name)), {
    message: 'expected cpus, mem, disk, gpus or custom resource names',
  })
  // An empty offer could be repeated endlessly.
  .refine(
    (alternatives) =>
      alternatives.flatMap(Object.values<number>).every((amount) => amount >= 0.001),
    {
      message: 'every amount must be 0.001 or more',
    },
  );

function isScalar(name: string): boolean {
  return (scalarNames as readonly string[]).includes(name) || isCustomName(name);
}

function notAbove<Name extends string>(lower: Name, upper: Name) {
  return [
    (config: Readonly<Record<Name, number>>) => config[lower] <= config[upper],
    {
      error: ({ input }: { input?: unknown }) => {
        const config = input as Readonly<Record<Name, number>>;
        return `${toFlagName(lower)} (${config[lower]}) must not be above ${toFlagName(upper)} (${config[upper]})`;
      },
    },
  ] as const;
}

function requireAgentSecrets(
  config: Readonly<Record<string, unknown>>,
  context: z.RefinementCtx,
): void {
  const required = config.joinedHost === undefined ? ['systemSecret'] : ['hostSecret'];
  for (const field of required)
    if (config[field] === undefined)
      context.addIssue({ code: 'custom', path: [field], message: 'is missing' });
}

const common = {
  cluster: token.default('mz'),
  /** The process ignores the servers of any other cluster, and a coord refuses its data. */
  clusterId: token.optional(),
  nats: z.string().min(1).default('nats://127.0.0.1:4222'),
  /** Further prefixes of reply subjects, separated by commas (reply-prefixes.ts). */
  replyPrefixes: z.string().optional(),
  logLevel: z.enum(logLevels).default('info'),
  logFile: z.string().min(1).optional(),
  /** Touched every second while the process is ready, for health checks (ready-file.ts). */
  readyFile: z.string().min(1).optional(),
  /** Created once, when the process first becomes ready. A rolling restart waits for it. */
  startedFile: z.string().min(1).optional(),
  /** The password of the role's NATS user. It overrides any other login. */
  natsSecret: secret.optional(),
  /** Protects the system znodes: the digest identity is `system:<secret>`. */
  systemSecret: secret,
  /** Whether clients on other hosts must, may or cannot use TLS on the HTTP ports. */
  httpTls: z.enum(['required', 'optional', 'off']).default('required'),
  /** PEM files that replace the certificate from the cluster's CA. The key may be in the first. */
  httpCert: z.string().min(1).optional(),
  httpKey: z.string().min(1).optional(),
  /** Host names that clients may use, in addition to the server's addresses and `hostname`. */
  httpNames: z
    .string()
    .regex(/^[\w.-]+(,[\w.-]+)*$/, 'names, for example leader.mesos,mesos.example.org')
    .transform((value) => value.split(','))
    .default([]),
  /** Set by the supervisor: the host that the process names in its reports to the leader. */
  supervisedHost: z.string().min(1).optional(),
  /** The host certificate that the supervisor renews. The process only reports its expiry. */
  hostCert: z.string().min(1).optional(),
  /** The supervisor's file whose keyring, if it has one, replaces the system's or host's secret. */
  keyringFile: z.string().min(1).optional(),
  /** The login that `natsSecret` belongs to; by default the name of the role. */
  natsLogin: z.string().min(1).optional(),
};

/**
 * Options of the HTTP server on `port`, for monitoring and Mesos clients. If the port is in use,
 * the process runs without HTTP.
 */
const httpOptions = {
  http: z.enum(['on', 'off']).default('on'),
  httpHost: z.string().min(1).default('127.0.0.1'),
  /** The path of a Mesos credentials file (principals and secrets). */
  credentials: z.string().min(1).optional(),
  /** The password of the additional principal `client`. */
  httpSecret: secret.optional(),
  /**
   * Which anonymous clients are admitted if neither is set. By default, HTTP follows NATS: see
   * `followNatsAnonymousAccess`.
   */
  httpAnonymous: z.enum(['loopback', 'all', 'none']).optional(),
};

const schemas = {
  coord: z
    .strictObject({
      ...common,
      member,
      data: z.string().min(1),
      /** The port for ZooKeeper clients. */
      zookeeperPort: port.optional(),
      zookeeperHost: z.string().min(1).optional(),
      /**
       * These override secureClientPort, admin.serverPort and metricsProvider.httpPort of `zooCfg`.
       */
      zookeeperSecurePort: port.optional(),
      zookeeperAdminPort: port.optional(),
      zookeeperMetricsPort: port.optional(),
      zooCfg: z.string().min(1).optional(),
      /**
       * Who needs a login on the ZooKeeper port. `required`: everybody, at every coord. `optional`:
       * nobody. By default, everybody but root, the coord's account and `zookeeperAccounts`.
       */
      zookeeperLogin: z.enum(['optional', 'required']).optional(),
      /** Names of local accounts, separated by commas. */
      zookeeperAccounts: z.string().min(1).optional(),
      /** The limit on the znodes of clients. The lowest that any coord was given applies. */
      znodeDataMib: integer.min(1).optional(),
      /** The coords that share this host's memory and disk, for the default of that limit. */
      coordsPerHost: integer.min(1).default(1),
      /** These two options bootstrap a new cluster. Use them only for its first start. */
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
      { message: '--bootstrap-cluster and --bootstrap-members must be specified together' },
    ),
  master: z
    .strictObject({
      ...common,
      ...httpOptions,
      /** Regenerated at each start, as in Mesos. The host name prefix makes it recognizable. */
      id: token.default(generateMasterId).transform((value) => value as MasterId),
      hostname: z.string().min(1).default(hostname()),
      /**
       * The address advertised to clients. Defaults to that of `httpHost`, or else to an address of
       * this host.
       */
      ip: z.union([z.ipv4(), z.ipv6()]).optional(),
      port: port.default(5050),
      executor: z.enum(['process', 'noop']).default('process'),
      policy: z.enum(policyNames).default('fcfs'),
      /**
       * The directory of this master's history replica. Without it, a small history is kept in
       * memory.
       */
      history: z.string().min(1).optional(),
      /**
       * Retention of ended tasks: the age and size of the history, and how many recent tasks stay
       * in the znode tree.
       */
      historyDays: days.optional(),
      historyRetryDays: days.optional(),
      historyMib: amount.optional(),
      callHistoryMib: amount.optional(),
      endedTasksInTree: integer.min(0).max(50_000).default(10_000),
      /** The account name of the user `local`. Defaults to the account that runs the master. */
      account: z.string().min(1).max(256).optional(),
      /** An unresponsive leader is replaced after this time. */
      sessionTimeoutSeconds: z.coerce
        .number()
        .min(limits.sessionTimeoutMinMs / 1000)
        .max(limits.sessionTimeoutMaxMs / 1000)
        .default(defaultTiming.sessionTimeoutMs / 1000),
      /**
       * Delays this master's candidacy after its start, so that another master is elected first.
       */
      electionDelaySeconds: seconds.optional(),
      /** The ports of the cluster's other servers, on which no service may listen. */
      reservedPorts: z
        .string()
        .regex(/^\d+(,\d+)*$/, 'ports, for example 2181,4222')
        .transform((value) => value.split(',').map(Number))
        .optional(),
      /**
       * Time until the tasks of an unreachable agent are lost: if it announced a restart, and
       * otherwise. The latter has no default here, because those of batch tasks and services differ.
       */
      agentRestartSeconds: seconds.default(defaultTiming.agentRestartTimeoutMs / 1000),
      agentRemoveSeconds: seconds.optional(),
      warningSecondsMax,
      /**
       * Time until an unanswered offer is rescinded: normally, and while another request is waiting
       * for resources.
       */
      offerTimeoutSeconds: seconds.default(30),
      offerTimeoutContendedSeconds: seconds.default(2),
      /**
       * How long declined resources are not offered to the framework again: the default and the
       * maximum.
       */
      refuseSeconds: seconds.default(5),
      refuseSecondsMax: seconds.default(31_536_000),
      /** The minimum free resources for an agent to be offered. */
      minAllocatableResources: minAllocatable.default(() => [...defaultMinAllocatable]),
    })
    .refine(...notAbove('offerTimeoutContendedSeconds', 'offerTimeoutSeconds'))
    .refine(...notAbove('refuseSeconds', 'refuseSecondsMax')),
  agent: z
    .strictObject({
      ...common,
      ...httpOptions,
      /**
       * The name under which this host joined. If set, `hostSecret` replaces the shared secrets.
       */
      joinedHost: token.optional(),
      hostSecret: secret.optional(),
      /**
       * Paths of PEM files: the host's key, which authenticates it to NATS, and the cluster's CA
       * certificate.
       */
      natsKey: z.string().min(1).optional(),
      natsCa: z.string().min(1).optional(),
      /** The default of `httpCert` on an agent-only host, which cannot issue one. */
      hostHttpCert: z.string().min(1).optional(),
      systemSecret: secret.optional(),
      port: port.default(5051),
      /** The URL at which other agents reach `port`, if not through `httpHost` or the host name. */
      url: z.url({ protocol: /^https?$/ }).optional(),
      /**
       * The address of the agent and its tasks, as advertised to frameworks. Defaults to that of
       * `httpHost`, or else to an address of this host.
       */
      ip: z.union([z.ipv4(), z.ipv6()]).optional(),
      /** The address of the service proxy and its DNS server. A `dnsPort` of 0 disables DNS. */
      proxyHost: z.union([z.ipv4(), z.ipv6()], 'expected an IP address').default('127.0.0.1'),
      dnsPort: port.default(DEFAULT_DNS_PORT),
      /** Agents with the same directory share one proxy. Defaults to `proxy` in `data`. */
      proxyDirectory: z.string().min(1).optional(),
      name: token.optional(),
      /** The host's name in `mesozoo host ls`, which its supervisor passes. */
      listedName: token.optional(),
      hostname: z.string().min(1).default(hostname()),
      data: z.string().min(1),
      cpus: amount.optional(),
      mem: amount.optional(),
      disk: amount.optional(),
      /** Defaults to all GPUs that `nvidiaSmi` lists. */
      gpus: integer.min(0).max(1024).optional(),
      nvidiaSmi: z.string().min(1).default('nvidia-smi'),
      gpuDevices: z.string().min(1).default('/dev'),
      /** Whether to allocate GPUs that processes outside the cluster are using. */
      busyGpus: z.enum(['skip', 'give']).default('skip'),
      healthCheck: healthCheck.optional(),
      /** The time between two readings of the GPUs and the health check. */
      healthIntervalSeconds: integer.min(1).max(86_400).default(10),
      healthTimeoutSeconds: integer.min(1).max(600).default(30),
      ports: portRanges.optional(),
      resources: customResources.default({}),
      /** With `cleanup`, the agent requeues the tasks of its previous run and exits. */
      recover: z.enum(['reconnect', 'cleanup']).default('reconnect'),
      /**
       * What happens to tasks on SIGTERM. Use `requeue` if they would die with the agent, as in a
       * container.
       */
      tasksAtStop: z.enum(['keep', 'requeue']).default('keep'),
      /** The number of agents that share this host's detected resources. */
      agentsPerHost: integer.min(1).max(1000).default(1),
      /** This agent's position among them, which selects its share of the GPUs. */
      agentNumber: integer.min(1).max(1000).optional(),
      attributes: attributes.default({}),
      /** The socket of the Docker engine. `chooseEngineSocket` has the default. */
      dockerSocket: z
        .string()
        .regex(/^(\/.+|off)$/, 'the path of a socket, or off')
        .optional(),
      /**
       * `auto` enforces the limits that the host supports, `required` refuses to start unless it
       * supports all, and `none` enforces none.
       */
      isolation: z.enum(['auto', 'required', 'none']).default('auto'),
      /**
       * The parent of the task cgroups, in the notation of /proc/self/cgroup. Defaults to the
       * agent's own cgroup.
       */
      cgroupRoot: z
        .string()
        .regex(
          /^(\/?[^/.\t\n][^/\t\n]*)?(\/[^/.\t\n][^/\t\n]*)*\/?$/,
          'a cgroup, for example /batch/anna',
        )
        .optional(),
      /**
       * Lends this many of the allocated cpus to revocable tasks, instead of those that are measured
       * as unused. 0 lends nothing.
       */
      lendableCpus: amount.optional(),
      /** A revocable task is requeued if it gets almost no cpu time for this long. */
      starvationSeconds: integer.min(1).default(60),
      warningSecondsMax,
      /**
       * Retention of the sandboxes of ended tasks, by age and size. The size defaults to a quarter
       * of `disk`.
       */
      outputDays: days.default(7),
      outputMib: amount.optional(),
      /** How much of the end of a service instance's stdout, and of its stderr, is kept. */
      streamMib: integer.min(1).default(100),
      /**
       * Limits for fetching one task's `uris`: total size (if the task requests no disk), total
       * time, and time without progress.
       */
      fetchMib: integer.min(1).default(10_240),
      fetchSeconds: integer.min(1).max(604_800).default(3600),
      fetchStallSeconds: integer.min(1).max(604_800).default(60),
      fetchCacheMib: integer.min(0).default(2048),
      /** The size of the cache of sources and of the results of their installs. */
      sourceCacheMib: integer.min(0).default(10_240),
    })
    .superRefine(requireAgentSecrets, { when: () => true }),
} as const;

export type ProcessKind = keyof typeof schemas;
export type ProcessConfig<Kind extends ProcessKind> = z.output<(typeof schemas)[Kind]>;

/** Throws MesozooError BAD_ARGUMENT, which lists every invalid, missing or unknown argument. */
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
  for (const [field, text] of Object.entries(raw)) raw[field] = convertUnit(field, text);
  const roleSecret = env[`MESOZOO_${kind.toUpperCase()}_SECRET`];
  if (roleSecret) raw.natsSecret = roleSecret;
  const hasOtherLogin =
    raw.joinedHost ||
    raw.nats?.includes('@') ||
    env.MESOZOO_CREDS ||
    env.MESOZOO_NKEY ||
    env.MESOZOO_CERT;
  // The schema then reports the missing secret together with the other errors.
  if (!hasOtherLogin) raw.natsSecret ??= '';
  const result = schema.safeParse(raw);
  if (!result.success) throw new MesozooError('BAD_ARGUMENT', formatIssues(kind, result.error));
  parseReplyPrefixes(result.data.replyPrefixes, result.data.cluster);
  return result.data as ProcessConfig<Kind>;
}

function readArguments(args: readonly string[]): Record<string, string> {
  const values: Record<string, string> = {};
  for (let index = 0; index < args.length; index += 2) {
    const [name, value] = [args[index] ?? '', args[index + 1]];
    if (!/^--[a-z][a-z-]*$/.test(name) || value === undefined)
      throw new MesozooError(
        'BAD_ARGUMENT',
        `expected "--name value", got ${JSON.stringify(name.replace(/[^=]*@/, '***@'))}`,
      );
    const field = name.slice(2).replace(/-([a-z])/g, (_, letter: string) => letter.toUpperCase());
    if (field.endsWith('Secret'))
      throw new MesozooError(
        'BAD_ARGUMENT',
        `${name} is a secret; pass it in the environment, not as an argument`,
      );
    if (field === 'nats' && value.includes('@'))
      throw new MesozooError(
        'BAD_ARGUMENT',
        '--nats has a secret; pass it in MESOZOO_NATS instead',
      );
    values[field] = value;
  }
  return values;
}

function formatIssues(kind: ProcessKind, error: z.ZodError): string {
  return error.issues
    .map((issue) => {
      if (issue.code === 'unrecognized_keys')
        return `${issue.keys.map(toFlagName).join(', ')}: no such argument of a ${kind}`;
      const field = issue.path[0];
      if (field === undefined) return issue.message;
      if (field === 'natsSecret') return `MESOZOO_${kind.toUpperCase()}_SECRET: ${issue.message}`;
      if (field === 'hostSecret') return `MESOZOO_HOST_SECRET: ${issue.message}`;
      if (field === 'systemSecret') return `MESOZOO_SYSTEM_SECRET: ${issue.message}`;
      return `${toFlagName(String(field))}: ${issue.message}`;
    })
    .join('; ');
}

function toFlagName(field: string): string {
  return `--${field.replace(/[A-Z]/g, (upper) => `-${upper.toLowerCase()}`)}`;
}
