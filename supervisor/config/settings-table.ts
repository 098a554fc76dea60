/**
 * The settings of a host: the options of `mesozoo up` that the data directory keeps for every later
 * start. A row yields the option, its help, its validation, its line in the reference
 * (`npm run generate -- docs`) and the children's variable. The rows are in the order of the help.
 */
import { z } from 'zod';
import { hostAddress } from '#protocol/cluster/host-api.ts';
import { attributes, customResources, healthCheck } from '#runtime/process/agent-attributes.ts';
import { convertUnit } from '#runtime/process/option-units.ts';

export interface Setting {
  /**
   * The place in the help of `up`. Only the section `host` also belongs to `join`: the invitation
   * decides a joining host's `processes`, and the cluster has its `nats` and `clients`.
   */
  readonly section: 'processes' | 'host' | 'nats' | 'clients';
  /** The name of the value in the help: `n` in `--agents <n>`. */
  readonly argument: string;
  readonly help: string;
  /** Gets text from the command line, and text or a number from `settings.json`. */
  readonly schema: z.ZodType;
  /**
   * The previous release refuses a setting that it does not know, and would not start after a
   * rollback. So a newer one is kept out of its `settings.json` and out of a handover (settings.ts).
   */
  readonly since?: '1.4' | '1.5' | '1.6';
  /** The value is saved as an absolute path, because a later start has another working directory. */
  readonly isPath?: true;
  /** The value is not repeated in an error, because a wrong one may contain a password. */
  readonly mayHaveSecret?: true;
  /**
   * Coords, masters and agents get the value in this variable (runtime/process/config.ts). Without
   * the setting they inherit the variable from the supervisor's environment, if that has it.
   */
  readonly childVariable?: `MESOZOO_${string}`;
  /** The supervisor itself needs the value, and reads this variable if there is no setting. */
  readonly fallbackVariable?: `MESOZOO_${string}`;
}

/** The offset also shifts task ports, which must stay below 65536. */
const PORT_OFFSET_MAX = 30_000;

/** Parses a decimal integer. `Number` alone would accept "" and "0x3". */
/** With the option's `name`, a size or duration may have a unit. */
export function integerOption(min: number, max: number, name = '') {
  const expected = `expected a whole number from ${min} to ${max}`;
  return z.coerce
    .string()
    .overwrite((text) => convertUnit(name, text))
    .regex(/^\d+$/, expected)
    .transform(Number)
    .refine((value) => value >= min && value <= max, expected);
}

/** Validates text that a child will parse, and keeps it as text. */
function textOption(childSchema: z.ZodType, expected: string) {
  return z.string().refine((text) => childSchema.safeParse(text).success, expected);
}

export const settingsTable = {
  masters: {
    section: 'processes',
    argument: 'n',
    help: 'number of masters: one leader, the others standby (default: 2)',
    schema: integerOption(1, 9).default(2),
  },
  agents: {
    section: 'processes',
    argument: 'n',
    help: 'number of agents that share this host, for testing failures (default: 1)',
    schema: integerOption(0, 100).default(1),
  },
  address: {
    section: 'host',
    argument: 'address',
    help: 'address at which other hosts reach this one (default: detected)',
    schema: hostAddress.optional(),
  },
  isolation: {
    section: 'host',
    argument: 'mode',
    help: 'enforce resource limits of tasks: required, none, or auto to enforce what is possible (default: auto)',
    schema: z.enum(['auto', 'required', 'none']).optional(),
    childVariable: 'MESOZOO_ISOLATION',
  },
  dockerSocket: {
    section: 'host',
    argument: 'path',
    help: 'socket of the Docker engine, or "off" (default: as for the docker command)',
    schema: z.string().min(1).optional(),
    isPath: true,
    childVariable: 'MESOZOO_DOCKER_SOCKET',
  },
  resources: {
    section: 'host',
    argument: 'amounts',
    help: 'custom resources of each agent on this host, such as licence:3;token:1',
    schema: textOption(
      customResources,
      'expected custom resources with amounts, such as licence:3;token:0.5',
    ).optional(),
    childVariable: 'MESOZOO_RESOURCES',
  },
  attributes: {
    section: 'host',
    argument: 'values',
    help: 'attributes of the agents on this host, for constraints, such as rack:r1;ssd:yes',
    schema: textOption(attributes, 'expected names with values, such as rack:a;zone:b').optional(),
    childVariable: 'MESOZOO_ATTRIBUTES',
  },
  healthCheck: {
    section: 'host',
    argument: 'program',
    help: 'absolute path of a program that checks this host; while it fails, no task starts here',
    schema: healthCheck.optional(),
    isPath: true,
    childVariable: 'MESOZOO_HEALTH_CHECK',
  },
  agentRemoveSeconds: {
    section: 'host',
    argument: 'n',
    help: "how long this host's masters wait for an unreachable agent (default: 30 for services, 300 for repeatable jobs, no limit for others)",
    schema: integerOption(1, 31_536_000, 'agentRemoveSeconds').optional(),
    childVariable: 'MESOZOO_AGENT_REMOVE_SECONDS',
  },
  callHistoryMib: {
    section: 'host',
    argument: 'n',
    help: "size of the ended calls that each of this host's masters keeps; beyond it, new calls are refused (default: 1024)",
    schema: integerOption(1, 1_048_576, 'callHistoryMib').optional(),
    since: '1.6',
    childVariable: 'MESOZOO_CALL_HISTORY_MIB',
  },
  warningSecondsMax: {
    section: 'host',
    argument: 'n',
    help: 'longest time that this host leaves a preempted, drained or stopped task after its warning (default: 300)',
    schema: integerOption(0, 86_400, 'warningSecondsMax').optional(),
    childVariable: 'MESOZOO_WARNING_SECONDS_MAX',
  },
  proxyHost: {
    section: 'host',
    argument: 'address',
    help: 'address of the service proxy and its DNS server; 0.0.0.0 admits other hosts (default: 127.0.0.1)',
    schema: z.union([z.ipv4(), z.ipv6()], 'expected an IP address, such as 0.0.0.0').optional(),
    childVariable: 'MESOZOO_PROXY_HOST',
  },
  dnsPort: {
    section: 'host',
    argument: 'n',
    help: 'port of the DNS server for services, or 0 for none (default: MESOZOO_DNS_PORT, or 8600)',
    schema: integerOption(0, 65_535).optional(),
    childVariable: 'MESOZOO_DNS_PORT',
    fallbackVariable: 'MESOZOO_DNS_PORT',
  },
  portOffset: {
    section: 'host',
    argument: 'n',
    help: 'add this number to every port, to run several clusters on one host',
    schema: integerOption(0, PORT_OFFSET_MAX).default(0),
  },
  logLevel: {
    section: 'host',
    argument: 'level',
    help: 'debug, info, warn or error (default: info)',
    schema: z.enum(['debug', 'info', 'warn', 'error']).default('info'),
  },
  nats: {
    section: 'nats',
    argument: 'url',
    help: 'use an external NATS server or cluster; see docs/operations/nats.md',
    schema: z
      .string()
      .regex(/^[^@\s]+$/, 'expected addresses without a login, which only the option may have')
      .optional(),
    mayHaveSecret: true,
  },
  zooCfg: {
    section: 'clients',
    argument: 'file',
    help: "settings for ZooKeeper clients, in ZooKeeper's zoo.cfg format",
    schema: z.string().min(1).optional(),
    isPath: true,
  },
  zookeeperLogin: {
    section: 'clients',
    argument: 'mode',
    help: "who needs a login on ZooKeeper's port: with required, everybody, at every coord; with optional, nobody, at this host's coords (default: all but root, the cluster's account and --zookeeper-accounts)",
    schema: z.enum(['optional', 'required']).optional(),
    since: '1.4',
    childVariable: 'MESOZOO_ZOOKEEPER_LOGIN',
  },
  zookeeperAccounts: {
    section: 'clients',
    argument: 'names',
    help: "further accounts of this host that need no login on ZooKeeper's port, separated by commas",
    schema: z
      .string()
      .regex(/^[^\s,:]+(,[^\s,:]+)*$/, 'expected names of accounts, for example kafka,traefik')
      .optional(),
    since: '1.5',
    childVariable: 'MESOZOO_ZOOKEEPER_ACCOUNTS',
  },
  znodeDataMib: {
    section: 'clients',
    argument: 'n',
    help: "limit on the size of all clients' znodes (default: what the smallest coord can hold, at most 1024)",
    schema: integerOption(1, 1_048_576, 'znodeDataMib').optional(),
    since: '1.4',
    childVariable: 'MESOZOO_ZNODE_DATA_MIB',
  },
  credentials: {
    section: 'clients',
    argument: 'file',
    help: "credentials for the Mesos HTTP APIs, in Mesos' format",
    schema: z.string().min(1).optional(),
    isPath: true,
    childVariable: 'MESOZOO_CREDENTIALS',
  },
  anonymous: {
    section: 'clients',
    argument: 'mode',
    help: 'on gives clients without credentials, and so every account of this host, full access (default: MESOZOO_ANONYMOUS, or off)',
    schema: z.enum(['on', 'off']).default('off'),
    fallbackVariable: 'MESOZOO_ANONYMOUS',
  },
} as const satisfies Record<string, Setting>;

export type SettingKey = keyof typeof settingsTable;

export const settingRows: readonly (Setting & { readonly key: SettingKey })[] = Object.entries(
  settingsTable,
).map(([key, setting]) => ({ ...setting, key: key as SettingKey }));

export const settingSchemas = Object.fromEntries(
  settingRows.map(({ key, schema }) => [key, schema]),
) as { readonly [Key in SettingKey]: (typeof settingsTable)[Key]['schema'] };

/** Returns undefined for an option that concerns only one start. */
export function findSetting(key: string): Setting | undefined {
  return settingRows.find((row) => row.key === key);
}

export function buildChildEnv(
  values: { readonly [Key in SettingKey]?: unknown },
): Record<string, string> {
  return Object.fromEntries(
    settingRows.flatMap(({ key, childVariable }) =>
      childVariable && values[key] !== undefined ? [[childVariable, String(values[key])]] : [],
    ),
  );
}

/** Returns values that are not validated yet. They apply to one start, and are never saved. */
export function readFallbackVariables(env: NodeJS.ProcessEnv): Record<string, unknown> {
  return Object.fromEntries(
    settingRows.flatMap(({ key, fallbackVariable }) =>
      fallbackVariable ? [[key, env[fallbackVariable]]] : [],
    ),
  );
}
