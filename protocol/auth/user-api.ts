/** Users, grants and the audit log (public API): `mz.user.<name>`. */

import { z } from 'zod';
import {
  auditFrequent,
  auditSettings,
  defineEndpoint,
  type EndpointReplies,
  replyType,
  requestSchemas,
} from '../core/endpoint.ts';
import { limits } from '../core/limits.ts';
import { canonicalRoleName } from '../resources/mesos-resources.ts';
import { accountName } from './account-name.ts';
import type { Login } from './logins.ts';
import { LOCAL_USER, USER_NAME } from './owners.ts';

/**
 * `submit`: create tasks, schedules and frameworks in a role. `manage`: inspect and control those
 * of other users in a role. `docker`: run images, which amounts to root on the agents.
 * `route`: choose a service's Traefik rule and priority. `exceed-share`: fill more than half of a
 * table that all users share. `operate`: everything. A grant for a role also covers its descendants.
 */
export const permissions = [
  'submit',
  'manage',
  'docker',
  'route',
  'exceed-share',
  'operate',
] as const;
export type Permission = (typeof permissions)[number];

/**
 * How far somebody may fill a table that all users share: to the half that is a user's `share`, to
 * all that is `unreserved` (with `exceed-share`), or `all` of it (operators and servers).
 */
export const allowances = ['share', 'unreserved', 'all'] as const;
export type Allowance = (typeof allowances)[number];

/** The group that contains every user. */
export const EVERYBODY = 'everybody';

const NAME_FORM =
  'at most 64 letters, digits, ".", "_", "@", "$" and "-", beginning with a letter, a digit or "_"';
const anyName = z.string().regex(USER_NAME, `expected a user name: ${NAME_FORM}`);
const userName = anyName.refine(
  (name) => name !== LOCAL_USER,
  `"${LOCAL_USER}" is reserved for the account that started the cluster`,
);
const groupName = z.string().regex(USER_NAME, `expected a group name: ${NAME_FORM}`);

const grant = z
  .strictObject({
    to: z
      .string()
      .refine(
        (to) => USER_NAME.test(to.replace(/^@/, '')),
        'expected a user name, or "@" and a group name',
      )
      .describe(`A user, \`@group\`, or \`@${EVERYBODY}\``),
    right: z.enum(permissions),
    role: canonicalRoleName.optional().describe('Includes its descendants; default: all roles'),
  })
  .refine(({ right, role }) => right !== 'operate' || role === undefined, {
    path: ['role'],
    message: '"operate" applies to the whole cluster and takes no role; use "manage" for one role',
  })
  .refine(({ right, role }) => right !== 'docker' || role === undefined, {
    path: ['role'],
    message: '"docker" amounts to root on the agents, which no role can limit: omit the role',
  })
  .refine(
    ({ right, role }) => (right !== 'route' && right !== 'exceed-share') || role === undefined,
    {
      path: ['role'],
      message: 'this permission concerns what all roles share: omit the role',
    },
  );
export type Grant = z.output<typeof grant>;

/** Data of `/mesozoo/grants`. */
export const grantsRecord = z.array(grant);

/** Data of `/mesozoo/users/<name>`. It is world-readable and contains no secret. */
export const userRecord = z.object({
  /** The Unix account that the user's tasks run as. */
  account: z.string(),
  groups: z.array(z.string()),
  /**
   * The password is derived from this nonce and the system secret
   * (actors/shared/auth/user-password.ts).
   */
  nonce: z.string(),
  /** Derived from the grants, for readers that do not load them. */
  isOperator: z.boolean(),
  addedAtMs: z.number(),
  /**
   * A tombstone: the user has no permissions, and local authentication does not add the user again.
   */
  isRemoved: z.boolean().optional(),
  /** For a tombstone: the time since when nothing has named the user. */
  unusedSinceMs: z.number().optional(),
});
export type UserRecord = z.output<typeof userRecord>;

const limit = z
  .int()
  .min(1)
  .max(limits.listPage)
  .default(100)
  .describe('Maximum number of entries in a page');

export const userEndpoints = {
  'user.add': defineEndpoint({
    description: 'Adds a user, or changes the account and groups of an existing one.',
    request: z.strictObject({
      name: userName.describe('If the user exists, the given fields are updated'),
      account: accountName
        .optional()
        .describe('The name of the Unix account that the tasks run as; default: the user name'),
      groups: z.array(groupName).max(limits.groupsPerUser).optional(),
    }),
    /** Includes the password if the user is new. */
    reply: replyType<UserView & { readonly password?: string }>(),
    permission: 'operator',
    audit: auditSettings,
    webUi: false,
  }),
  'user.remove': defineEndpoint({
    description: "Removes a user; the user's tasks keep running.",
    request: z.strictObject({ name: userName }),
    reply: replyType<{ readonly name: string }>(),
    permission: 'operator',
    audit: auditSettings,
    webUi: false,
  }),
  'user.list': defineEndpoint({
    description: 'Lists users, in pages.',
    request: z.strictObject({
      after: z.string().optional().describe('The last name of the previous page'),
      limit,
    }),
    reply: replyType<{ readonly users: readonly UserView[]; readonly more: boolean }>(),
    permission: 'user',
    audit: 'none',
    webUi: false,
  }),
  'user.get': defineEndpoint({
    description: 'Returns a user with all applicable grants.',
    request: z.strictObject({ name: anyName.optional().describe('Default: the caller') }),
    reply: replyType<UserView>(),
    permission: 'user',
    audit: 'none',
    webUi: true,
  }),
  'user.password': defineEndpoint({
    description: "Returns or renews a user's password for NATS and HTTP.",
    request: z.strictObject({
      name: userName.optional().describe('Default: the caller'),
      renew: z
        .boolean()
        .default(false)
        .describe('Generate a new password and invalidate the old one'),
    }),
    /** While a rotation is prepared, `next` is the login that is valid before and after it. */
    reply: replyType<{ readonly name: string; readonly password: string; readonly next?: Login }>(),
    permission: ({ name }, user) => ((name ?? user) === user ? undefined : { right: 'operate' }),
    audit: ({ renew }, { name }) => auditFrequent(`${name ?? ''}${renew ? ' renew' : ''}`),
    webUi: false,
  }),
  'user.grant': defineEndpoint({
    description: 'Grants a permission to a user or a group.',
    request: grant,
    /** `notes` are warnings about effects that the caller may not expect. */
    reply: replyType<Grant & { readonly notes: readonly string[] }>(),
    permission: 'operator',
    audit: auditSettings,
    webUi: false,
  }),
  'user.revoke': defineEndpoint({
    description: 'Revokes a grant.',
    request: grant,
    reply: replyType<Grant & { readonly notes: readonly string[] }>(),
    permission: 'operator',
    audit: auditSettings,
    webUi: false,
  }),
  'user.grants': defineEndpoint({
    description: 'Lists all grants.',
    request: z.strictObject({}),
    reply: replyType<{ readonly grants: readonly Grant[] }>(),
    permission: 'user',
    audit: 'none',
    webUi: false,
  }),
  'user.audit': defineEndpoint({
    description: 'Returns the audit log in pages, newest first.',
    request: z.strictObject({
      user: z
        .string()
        .optional()
        .describe('Only entries of this user; non-operators see only their own'),
      action: z
        .string()
        .optional()
        .describe('Only this request or group of requests: `task.kill`, `role`'),
      sinceMs: z.number().optional(),
      before: z.int().min(0).optional().describe('The last `id` of the previous page'),
      limit,
    }),
    /** The newest first. */
    reply: replyType<{ readonly entries: readonly AuditEntry[]; readonly more: boolean }>(),
    permission: ({ user }, caller) =>
      (user ?? caller) === caller ? undefined : { right: 'operate' },
    audit: 'none',
    webUi: false,
  }),
};

export const userRequests = requestSchemas(userEndpoints);
export type UserReplies = EndpointReplies<typeof userEndpoints>;

export interface UserView {
  readonly name: string;
  /** Missing for `local` if its account is root. */
  readonly account?: string;
  readonly groups: readonly string[];
  readonly isOperator: boolean;
  /** The grants that apply to the user, directly or through a group. */
  readonly grants: readonly Grant[];
}

/** Times are milliseconds since 1970. */
export interface AuditEntry {
  readonly id: number;
  readonly atMs: number;
  readonly user: string;
  /** `HTTP 10.0.0.7`, or `NATS` with the location that the client reported. */
  readonly from: string;
  /** The subject without the cluster name, or the HTTP call. */
  readonly action: string;
  /** The objects of the action; only the first few for an aggregated entry. */
  readonly targets: readonly string[];
  /** The number of events in this entry. Frequent actions are aggregated per minute. */
  readonly count: number;
  /** The reason, if the request was denied. */
  readonly denied?: string;
}

/**
 * The user of an exec or attach session or a file grant, and the basis of that access. Agents
 * re-authorize it periodically.
 */
export interface SessionUser {
  readonly name: string;
  /** The version of the user's password when access was granted. */
  readonly credentialVersion?: string | undefined;
  /** If false, the user has access only as the task's owner. */
  readonly asOperator: boolean;
  /** Only in a grant for output: the user has access while it may manage this role. */
  readonly managedRole?: string | undefined;
  /** Only in a file grant. */
  readonly allowance?: Allowance | undefined;
}

/**
 * An agent's request to authenticate an HTTP client. Without a hash, the client has already matched
 * the agent's credentials file.
 */
export const agentLoginRequest = z.strictObject({
  name: z.string().max(256),
  passwordSha256: z.string().length(64).optional(),
});
/** Authentication failed if `owner` is missing. */
export type AgentLoginReply = {
  readonly owner?: string;
  readonly grants?: readonly Grant[];
  /** Changes with the user's password, and reveals nothing about it. */
  readonly credentialVersion?: string | undefined;
};

export const agentLoginEndpoints = {
  'agent.request.login': defineEndpoint({
    description: "Authenticates a client of an agent's HTTP port and returns its grants.",
    request: agentLoginRequest,
    reply: replyType<AgentLoginReply>(),
    permission: 'agent',
    audit: 'none',
    webUi: false,
  }),
};
