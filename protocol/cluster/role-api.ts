/**
 * What operators ask about roles and the policy (public): `mz.role.<name>` and `mz.policy.<name>`. Unknown fields are
 * refused by name.
 */
import { z } from 'zod';
import { limits } from '../core/limits.ts';
import { pathProblem, treePaths } from '../znodes/paths.ts';
import { BOUND_EXAMPLES, readBound } from './role-bounds.ts';
import { DEFAULT_ROLE, roleProblem } from './role-names.ts';

export const policyNames = ['fcfs', 'lrf', 'capacity', 'drf'] as const;
export type PolicyName = (typeof policyNames)[number];

const WEIGHT_MIN = 0.001;
const NUMBER_MAX = 1_000_000;
const weightExpected = `expected a number from ${WEIGHT_MIN} to ${NUMBER_MAX}`;
const priorityExpected = `expected a whole number from ${-NUMBER_MAX} to ${NUMBER_MAX}`;
const countExpected = 'expected how many tasks: a whole number that is not negative';

const bound = z
  .union(
    [z.string().max(4096), z.record(z.string(), z.number())],
    `expected ${BOUND_EXAMPLES}, or {"cpus":4,"mem":8192}`,
  )
  .transform((given, context) => {
    try {
      return readBound(given);
    } catch (error) {
      if (!(error instanceof SyntaxError)) throw error;
      context.addIssue({ code: 'custom', message: error.message });
      return z.NEVER;
    }
  });
const count = z.int(countExpected).min(0, countExpected);

/** What is not given stays as it is; null takes it away. */
export const roleSettingFields = {
  weight: z
    .number(weightExpected)
    .min(WEIGHT_MIN, weightExpected)
    .max(NUMBER_MAX, weightExpected)
    .nullable()
    .optional()
    .describe('Of its share, beside its siblings: 1 where nothing is said'),
  guarantee: bound
    .nullable()
    .optional()
    .describe('What it can have whenever it asks for it: `cpus=4,mem=8G`, or `25%` of its parent'),
  maximum: bound.nullable().optional().describe('What it never passes, in the same form'),
  priority: z
    .int(priorityExpected)
    .min(-NUMBER_MAX, priorityExpected)
    .max(NUMBER_MAX, priorityExpected)
    .nullable()
    .optional()
    .describe('Greater goes first: 0 where nothing is said'),
  tasksMax: count.nullable().optional().describe('Tasks that run at one time, with those below it'),
  tasksPerUserMax: count.nullable().optional().describe('The same of each user'),
} as const;
/** What the tree keeps of a role, in the same words. */
export const roleSettings = z.strictObject(roleSettingFields);
export type GivenRoleSettings = z.output<typeof roleSettings>;

export const roleName = z
  .string()
  .superRefine((name, context) => {
    const problem = name === '*' ? undefined : roleProblem(name);
    if (problem !== undefined) context.addIssue({ code: 'custom', message: problem });
  })
  .transform((name) => (name === '*' ? DEFAULT_ROLE : name));
/** It is also the path of a znode. */
const settableRole = roleName.superRefine((name, context) => {
  const parts = name.split('/');
  const twice = parts.find((part, index) => parts.indexOf(part) !== index);
  const message =
    twice === undefined
      ? pathProblem(treePaths.role(name))
      : `the role ${JSON.stringify(twice)} would lie under itself`;
  if (message !== undefined) context.addIssue({ code: 'custom', message });
});

export const policyRequests = {
  get: z.strictObject({}),
  set: z
    .strictObject({
      policy: z.enum(policyNames, `expected one of ${policyNames.join(', ')}`),
      strict: z.boolean().default(false).describe('fcfs: nobody passes the first that waits'),
    })
    .refine(({ policy, strict }) => policy === 'fcfs' || !strict, {
      path: ['strict'],
      message: 'only fcfs can be strict',
    }),
} as const;
export type PolicyRequestName = keyof typeof policyRequests;

const setRole = z.strictObject({
  role: settableRole.describe('Parts between slashes: `team/a` lies in `team`'),
  ...roleSettingFields,
  force: z
    .boolean()
    .default(false)
    .describe('Also a guarantee that the agents known now could not keep'),
});
const roleChanges = z.strictObject({
  roles: z.array(setRole).max(limits.rolesPerChange).default([]).describe('Judged together'),
  policy: policyRequests.set.optional(),
});
export type RoleChanges = z.output<typeof roleChanges>;

export const roleRequests = {
  set: setRole,
  remove: z.strictObject({ role: roleName }),
  list: z.strictObject({
    after: z.string().optional().describe('The last role of the page before'),
    limit: z.int().min(1).max(limits.listPage).default(100).describe('Roles in a page, at most'),
  }),
} as const;
/** Of several roles and the policy at once. */
export const roleChangeRequests = { preview: roleChanges, apply: roleChanges } as const;
export type RoleRequestName = keyof typeof roleRequests | keyof typeof roleChangeRequests;
export type SetRole = z.output<typeof roleRequests.set>;

/** Bounds are texts that can be given back as they are. */
export interface RoleSettingsView {
  readonly weight: number;
  readonly guarantee?: string;
  readonly maximum?: string;
  readonly priority: number;
  readonly tasksMax?: number;
  readonly tasksPerUserMax?: number;
}
/** Amounts by the name of the resource: cpus, mem and disk in MiB, how many gpus and ports. */
export type Amounts = Readonly<Record<string, number>>;
/** Each sum is that of the role and of all below it. */
export interface RoleView {
  readonly role: string;
  /** False: it is there because somebody uses it, or for those below it. */
  readonly isSet: boolean;
  readonly settings: RoleSettingsView;
  /** What its guarantee, or else its share of what nobody is guaranteed, comes to with the agents of now. */
  readonly guaranteed: Amounts;
  readonly held: Amounts;
  /** Started for task requests. */
  readonly tasks: number;
  /** Requests for resources. */
  readonly waiting: number;
}
export interface RoleOutlook {
  readonly guaranteed: Amounts;
  /**
   * An estimate of what it would hold in the end, if all went on wanting what they hold and wait for now. Missing under
   * fcfs and lrf, which do not rank roles, and with hundreds of busy roles.
   */
  readonly settled?: Amounts | undefined;
}
/** `notes`: what to know of it, such as a setting that the present policy does not look at. */
export interface RoleReplies {
  set: {
    readonly role: string;
    readonly settings: RoleSettingsView;
    readonly notes: readonly string[];
  };
  /** The roles that are named, and then those for which something would be otherwise. */
  preview: {
    readonly roles: readonly {
      readonly role: string;
      readonly settings: RoleSettingsView;
      readonly before: RoleOutlook;
      readonly after: RoleOutlook;
    }[];
    readonly notes: readonly string[];
  };
  apply: { readonly notes: readonly string[] };
  remove: { readonly role: string };
  list: { readonly roles: readonly RoleView[]; readonly more: boolean };
}
export interface PolicySetting {
  readonly policy: PolicyName;
  readonly strict: boolean;
}
export interface PolicyReplies {
  get: PolicySetting & { readonly policies: readonly PolicyName[] };
  set: PolicySetting;
}
