/** People (public): users, what they are granted, and the audit of what they did. */
import { z } from 'zod';
import { roleName } from '../cluster/role-api.ts';
import { limits } from '../core/limits.ts';
import { accountName } from '../tasks/spec/task-info.ts';
import { LOCAL_USER, USER_NAME } from './owners.ts';

/**
 * `submit`: tasks, schedules and frameworks in a role. `manage`: looks into and steers those of others in a role.
 * `operate`: everything. What is granted for a role holds below it too.
 */
export const rights = ['submit', 'manage', 'operate'] as const;
export type Right = (typeof rights)[number];

/** The group that every user is in. */
export const EVERYBODY = 'everybody';

const NAME_FORM =
  'letters, digits, ".", "_", "@", "$" and "-", at most 64, the first no sign but "_"';
const anyName = z.string().regex(USER_NAME, `the name of a user: ${NAME_FORM}`);
const userName = anyName.refine(
  (name) => name !== LOCAL_USER,
  `another name: "${LOCAL_USER}" is the account that started the cluster`,
);
const groupName = z.string().regex(USER_NAME, `the name of a group: ${NAME_FORM}`);

const grant = z
  .strictObject({
    to: z
      .string()
      .refine((to) => USER_NAME.test(to.replace(/^@/, '')), 'a user, or "@" and a group')
      .describe(`A user, \`@group\`, or \`@${EVERYBODY}\``),
    right: z.enum(rights),
    role: roleName.optional().describe('With those below it; without it all roles'),
  })
  .refine(({ right, role }) => right !== 'operate' || role === undefined, {
    path: ['role'],
    message: 'none with "operate", which holds for the whole cluster: "manage" is for one role',
  });
export type Grant = z.output<typeof grant>;

/** Data of `/mesozoo/grants`. */
export const grantsRecord = z.array(grant);

/** Data of `/mesozoo/users/<name>`. Everybody may read it: it holds no secret. */
export const userRecord = z.object({
  /** Of Unix: his tasks run as it. */
  account: z.string(),
  groups: z.array(z.string()),
  /** His password is derived from it and the system's secret (actors/shared/auth/user-password.ts). */
  nonce: z.string(),
  /** Hexadecimal. */
  passwordSha256: z.string(),
  /** Follows from the grants: for those who do not read them. */
  isOperator: z.boolean(),
  addedAtMs: z.number(),
  /** He may do nothing, and is not let in again by his account alone. */
  isRemoved: z.boolean().optional(),
});
export type UserRecord = z.output<typeof userRecord>;

const limit = z.int().min(1).max(limits.listPage).default(100).describe('In a page, at most');

/** By the last token of the subject. Unknown fields are refused by name. */
export const userRequests = {
  add: z.strictObject({
    name: userName.describe('Of one who is there already, what is given is changed'),
    account: accountName.optional().describe('That his tasks run as; at first his name'),
    groups: z.array(groupName).max(limits.groupsPerUser).optional(),
  }),
  remove: z.strictObject({ name: userName }),
  list: z.strictObject({
    after: z.string().optional().describe('The last name of the page before'),
    limit,
  }),
  get: z.strictObject({ name: anyName.optional().describe('Without it the one who asks') }),
  password: z.strictObject({
    name: userName.optional().describe('Without it the one who asks'),
    renew: z.boolean().default(false).describe('Makes another one: the former holds no more'),
  }),
  grant,
  revoke: grant,
  grants: z.strictObject({}),
  audit: z.strictObject({
    who: z.string().optional().describe('Only of this user; who is no operator sees only his own'),
    what: z.string().optional().describe('Only this request, or these: `task.kill`, `role`'),
    sinceMs: z.number().optional(),
    before: z.int().min(0).optional().describe('The last `id` of the page before'),
    limit,
  }),
} as const;
export type UserRequestName = keyof typeof userRequests;

export interface UserView {
  readonly name: string;
  /** Missing for `local` where that is root. */
  readonly account?: string;
  readonly groups: readonly string[];
  readonly isOperator: boolean;
  /** Those that hold for him, his groups' too. */
  readonly grants: readonly Grant[];
}

/** Times are milliseconds since 1970. */
export interface AuditEntry {
  readonly id: number;
  readonly atMs: number;
  readonly who: string;
  /** `HTTP 10.0.0.7`; `NATS`, with the place that the client has named. */
  readonly from: string;
  /** The subject without the cluster's name, or the call over HTTP. */
  readonly what: string;
  /** What it concerned; of many the first ones. */
  readonly targets: readonly string[];
  /** What people do often is summed up by the minute. */
  readonly count: number;
  /** Why it was not allowed. */
  readonly refused?: string;
}

export interface UserReplies {
  /** With the password where he is new. */
  add: UserView & { readonly password?: string };
  remove: { readonly name: string };
  list: { readonly users: readonly UserView[]; readonly more: boolean };
  get: UserView;
  password: { readonly name: string; readonly password: string };
  /** `notes`: what one may not expect, in words. */
  grant: Grant & { readonly notes: readonly string[] };
  revoke: Grant & { readonly notes: readonly string[] };
  grants: { readonly grants: readonly Grant[] };
  /** The newest first. */
  audit: { readonly entries: readonly AuditEntry[]; readonly more: boolean };
}

/** Who was let into a task, and by which right. */
export interface Visitor {
  readonly name: string;
  /** Of his password at that time. */
  readonly passwordMark?: string | undefined;
  /** Otherwise he reaches only what is his own. */
  readonly asOperator: boolean;
}

/** Of an agent, about somebody at its HTTP port. Without a hash he has shown a password of its credentials file. */
export const agentLoginRequest = z.strictObject({
  name: z.string().max(256),
  passwordSha256: z.string().length(64).optional(),
});
/** Without `owner` he is nobody. */
export type AgentLoginReply = {
  readonly owner?: string;
  readonly grants?: readonly Grant[];
  /** Another with each password of a user; tells nothing of it. */
  readonly passwordMark?: string | undefined;
};
