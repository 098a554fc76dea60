/** Roles and the scheduling policy (public API): `mz.role.<name>` and `mz.policy.<name>`. */

import { z } from 'zod';
import {
  auditSettings,
  defineEndpoint,
  type EndpointReplies,
  replyType,
  requestSchemas,
} from '../core/endpoint.ts';
import { MesozooError } from '../core/errors.ts';
import { formatDuration } from '../core/format.ts';
import { limits } from '../core/limits.ts';
import { canonicalRoleName } from '../resources/mesos-resources.ts';
import { explainInvalidName, findIntendedName } from '../resources/names.ts';
import { parseQuota, QUOTA_EXAMPLES } from '../resources/role-quota.ts';
import { unreachableSeconds } from '../resources/unreachable-wait.ts';
import type { UserShare } from '../resources/user-share.ts';
import { treePaths, validatePath } from '../znodes/paths.ts';

export const policyNames = ['fcfs', 'lrf', 'capacity', 'drf'] as const;
export type PolicyName = (typeof policyNames)[number];

export const DEFAULT_HALF_LIFE_SECONDS = 24 * 3600;
const HALF_LIFE_SECONDS_MAX = 365 * 24 * 3600;
const halfLifeExpected = 'expected a half-life from 1 second to 365 days';
const WEIGHT_MIN = 0.001;
const NUMBER_MAX = 1_000_000;
const weightExpected = `expected a number from ${WEIGHT_MIN} to ${NUMBER_MAX}`;
const priorityExpected = `expected a whole number from ${-NUMBER_MAX} to ${NUMBER_MAX}`;
const countExpected = 'expected a number of tasks: a non-negative integer';

const quota = z
  .union(
    [z.string().max(4096), z.record(z.string(), z.number())],
    `expected ${QUOTA_EXAMPLES}, or {"cpus":4,"mem":8192}`,
  )
  .transform((input, context) => {
    try {
      return parseQuota(input);
    } catch (error) {
      if (!(error instanceof SyntaxError)) throw error;
      context.addIssue({ code: 'custom', message: error.message });
      return z.NEVER;
    }
  });
const count = z.int(countExpected).min(0, countExpected);
const memoryExpected = `expected a size from 1 to ${limits.memMiBMax} MiB`;
const timeExpected = 'expected a time above 0 and up to 365 days';
const timeLimit = z.number(timeExpected).gt(0, timeExpected).max(31_536_000, timeExpected);

/** An omitted field keeps its value; null resets it to the default. */
export const roleSettingFields = {
  weight: z
    .number(weightExpected)
    .min(WEIGHT_MIN, weightExpected)
    .max(NUMBER_MAX, weightExpected)
    .nullable()
    .optional()
    .describe('Weight of its share relative to its siblings; default 1'),
  guarantee: quota
    .nullable()
    .optional()
    .describe('Resources it can always get: `cpus=4,mem=8G`, or `25%` of its parent'),
  maximum: quota
    .nullable()
    .optional()
    .describe('Resources it can never exceed, in the same format'),
  priority: z
    .int(priorityExpected)
    .min(-NUMBER_MAX, priorityExpected)
    .max(NUMBER_MAX, priorityExpected)
    .nullable()
    .optional()
    .describe('Higher goes first; default 0'),
  tasksMax: count
    .nullable()
    .optional()
    .describe('Maximum number of running tasks, including descendant roles'),
  tasksPerUserMax: count.nullable().optional().describe('The same limit per user'),
  maximumPerUser: quota
    .nullable()
    .optional()
    .describe(
      "Resources that one user's tasks can never exceed: `gpus=4`, or `25%` of what the role may have",
    ),
  timeoutSecondsDefault: timeLimit
    .nullable()
    .optional()
    .describe(
      "The time limit of a task that is submitted without one; default: the parent's setting, or else the longest",
    ),
  timeoutSecondsMax: timeLimit
    .nullable()
    .optional()
    .describe('The longest time limit that a task may ask for, also in descendant roles'),
  memMiBPerCpuDefault: z
    .number(memoryExpected)
    .min(1, memoryExpected)
    .max(limits.memMiBMax, memoryExpected)
    .nullable()
    .optional()
    .describe(
      "The memory, and memory limit, for each cpu of a task that is submitted without either; default: the parent's setting",
    ),
  revocable: z
    .boolean()
    .nullable()
    .optional()
    .describe(
      "Its tasks may start on idle cpus of other tasks, unless they opt out; default: the parent's setting",
    ),
  unreachableSeconds: unreachableSeconds
    .unwrap()
    .nullable()
    .optional()
    .describe(
      "How long its batch tasks wait for an unreachable agent, unless they choose a time; default: the parent's setting",
    ),
} as const;
/** The settings as they are stored in the role's znode. */
export const roleSettings = z.strictObject(roleSettingFields);
export type RoleSettingsUpdate = z.output<typeof roleSettings>;

/** A role with settings must also be a valid znode path. */
const settableRole = canonicalRoleName.superRefine((name, context) => {
  const parts = name.split('/');
  const repeated = parts.find((part, index) => parts.indexOf(part) !== index);
  const message =
    repeated === undefined
      ? validatePath(treePaths.role(name))
      : `the role ${JSON.stringify(repeated)} cannot be nested under itself`;
  if (message !== undefined) context.addIssue({ code: 'custom', message });
});

export const policyEndpoints = {
  'policy.get': defineEndpoint({
    description: 'Returns the scheduling policy.',
    request: z.strictObject({}),
    reply: replyType<PolicySetting & { readonly policies: readonly PolicyName[] }>(),
    permission: 'user',
    audit: 'none',
    webUi: true,
  }),
  'policy.set': defineEndpoint({
    description: 'Changes the scheduling policy; existing tasks, requests and offers are kept.',
    request: z
      .strictObject({
        policy: z.enum(policyNames, `expected one of ${policyNames.join(', ')}`),
        strict: z
          .boolean()
          .default(false)
          .describe(
            'fcfs only: no request overtakes the head of the queue, and there is no fair share',
          ),
        halfLifeSeconds: z
          .number(halfLifeExpected)
          .min(1, halfLifeExpected)
          .max(HALF_LIFE_SECONDS_MAX, halfLifeExpected)
          .optional()
          .describe(
            "After this time, half of a user's usage counts for fair share; initially one day, and kept if omitted",
          ),
      })
      .refine(({ policy, strict }) => policy === 'fcfs' || !strict, {
        path: ['strict'],
        message: 'only fcfs can be strict',
      }),
    reply: replyType<PolicySetting>(),
    permission: 'operator',
    audit: auditSettings,
    webUi: false,
  }),
};

export const policyRequests = requestSchemas(policyEndpoints);
export type PolicyReplies = EndpointReplies<typeof policyEndpoints>;

const setRole = z
  .strictObject({
    role: settableRole.describe('A path: `team/a` is a child of `team`'),
    ...roleSettingFields,
    force: z
      .boolean()
      .default(false)
      .describe('Accept a guarantee that the current agents cannot satisfy'),
  })
  .superRefine((role, context) => {
    for (const [field, value] of Object.entries(role))
      for (const name of Object.keys((value as { amounts?: object } | null)?.amounts ?? {}))
        if (findIntendedName(name))
          context.addIssue({ code: 'custom', path: [field], message: explainInvalidName(name) });
  });
const roleChanges = z.strictObject({
  roles: z.array(setRole).max(limits.rolesPerChange).default([]).describe('Validated together'),
  policy: policyRequests.set.optional(),
});

/** `notes` in a reply are warnings, for example about a setting that the current policy ignores. */
export const roleEndpoints = {
  'role.set': defineEndpoint({
    description: 'Changes the settings of a role, creating the role if necessary.',
    request: setRole,
    reply: replyType<{
      readonly role: string;
      readonly settings: RoleSettingsView;
      readonly notes: readonly string[];
    }>(),
    permission: 'operator',
    audit: auditSettings,
    webUi: false,
  }),
  'role.remove': defineEndpoint({
    description: 'Removes the settings of a role.',
    request: z.strictObject({ role: canonicalRoleName }),
    reply: replyType<{ readonly role: string }>(),
    permission: 'operator',
    audit: auditSettings,
    webUi: true,
  }),
  'role.list': defineEndpoint({
    description: 'Lists roles in pages, with settings, guarantee, allocation and task counts.',
    request: z.strictObject({
      after: z.string().optional().describe('The last role of the previous page'),
      limit: z
        .int()
        .min(1)
        .max(limits.listPage)
        .default(100)
        .describe('Maximum number of roles in a page'),
    }),
    reply: replyType<{ readonly roles: readonly RoleView[]; readonly more: boolean }>(),
    permission: 'user',
    audit: 'none',
    webUi: true,
  }),
  'role.shares': defineEndpoint({
    description: "Lists the fair-share usage and factors of each role's users, in pages.",
    request: z.strictObject({
      after: z
        .strictObject({ role: z.string(), user: z.string() })
        .optional()
        .describe('The last row of the previous page'),
    }),
    /** `isEnabled` is false under strict fcfs, which records usage but ignores it. */
    reply: replyType<{
      readonly isEnabled: boolean;
      readonly halfLifeSeconds: number;
      readonly shares: readonly UserShare[];
      readonly more: boolean;
    }>(),
    permission: 'user',
    audit: 'none',
    webUi: false,
  }),
  'role.apply': defineEndpoint({
    description: 'Changes several roles and the policy atomically.',
    request: roleChanges,
    reply: replyType<{ readonly notes: readonly string[] }>(),
    permission: 'operator',
    audit: auditSettings,
    webUi: true,
  }),
};

export const roleRequests = requestSchemas(roleEndpoints);
export type RoleReplies = EndpointReplies<typeof roleEndpoints>;
export type SetRole = z.output<typeof roleRequests.set>;

/** The guarantee and the maxima are in the format that `role.set` accepts. */
export interface RoleSettingsView {
  readonly weight: number;
  readonly guarantee?: string;
  readonly maximum?: string;
  readonly priority: number;
  readonly tasksMax?: number;
  readonly tasksPerUserMax?: number;
  readonly maximumPerUser?: string;
  readonly timeoutSecondsDefault?: number;
  readonly timeoutSecondsMax?: number;
  readonly memMiBPerCpuDefault?: number;
  readonly revocable?: boolean;
  readonly unreachableSeconds?: number;
}
/** Amounts by resource name: cpus, mem and disk in MiB, and the number of gpus and ports. */
export type Amounts = Readonly<Record<string, number>>;
/** All sums include the role's descendants. */
export interface RoleView {
  readonly role: string;
  /** False if the role has no settings, and exists only because it or a descendant is in use. */
  readonly isSet: boolean;
  readonly settings: RoleSettingsView;
  /**
   * Its guarantee, or else its share of the unguaranteed resources, computed for the current
   * agents.
   */
  readonly guaranteed: Amounts;
  readonly allocated: Amounts;
  /** What its revocable tasks have borrowed, if anything. It is not part of `allocated`. */
  readonly lent?: Amounts;
  /** Running submitted tasks, including revocable ones. */
  readonly tasks: number;
  /** Pending resource requests. */
  readonly waiting: number;
}
export interface PolicySetting {
  readonly policy: PolicyName;
  readonly strict: boolean;
  /** Absent until an operator has set it. */
  readonly halfLifeSeconds?: number | undefined;
}

/** A default time limit or memory is none of these, because a task may ask for more. */
const limitSettings = [
  'maximum',
  'maximumPerUser',
  'tasksMax',
  'tasksPerUserMax',
  'timeoutSecondsMax',
] as const;

/** Once this holds for any role, users may use only the configured roles and the default one. */
export function setsLimit(settings: Partial<Record<keyof RoleSettingsView, unknown>>): boolean {
  return limitSettings.some((name) => settings[name] !== undefined);
}

/** The time limits that apply in a role, including those that it inherits. */
export interface TimeLimits {
  /** Set whenever `longest` is, and never above it. */
  readonly defaultSeconds: number | undefined;
  readonly longest: { readonly seconds: number; readonly role: string } | undefined;
}

/** The nearest default applies, and the shortest maximum. The role need not exist. */
export function resolveTimeLimits(
  name: string,
  getSettings: (
    role: string,
  ) => Pick<RoleSettingsView, 'timeoutSecondsDefault' | 'timeoutSecondsMax'> | undefined,
): TimeLimits {
  let defaultSeconds: number | undefined;
  let longest: TimeLimits['longest'];
  let role = '';
  for (const part of name.split('/')) {
    role = role === '' ? part : `${role}/${part}`;
    const { timeoutSecondsDefault, timeoutSecondsMax: seconds = Infinity } =
      getSettings(role) ?? {};
    defaultSeconds = timeoutSecondsDefault ?? defaultSeconds;
    if (seconds < (longest?.seconds ?? Infinity)) longest = { seconds, role };
  }
  if (longest !== undefined) defaultSeconds = Math.min(defaultSeconds ?? Infinity, longest.seconds);
  return { defaultSeconds, longest };
}

/** Returns the nearest default, in MiB for each cpu. The role need not exist. */
export function resolveDefaultMemory(
  name: string,
  getSettings: (role: string) => Pick<RoleSettingsView, 'memMiBPerCpuDefault'> | undefined,
): number | undefined {
  const own = getSettings(name)?.memMiBPerCpuDefault;
  if (own !== undefined || !name.includes('/')) return own;
  return resolveDefaultMemory(name.slice(0, name.lastIndexOf('/')), getSettings);
}

/** Throws BAD_REQUEST. */
export function requireWithinLongest(
  { longest }: TimeLimits,
  seconds: number | undefined,
  field: string,
): void {
  if (longest !== undefined && (seconds ?? 0) > longest.seconds)
    throw new MesozooError(
      'BAD_REQUEST',
      `${field}: the longest time limit in the role "${longest.role}" is ${formatDuration(longest.seconds * 1000)}: ask for at most ${longest.seconds} s, or ask an operator to raise it`,
      { field },
    );
}
