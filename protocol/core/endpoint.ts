/**
 * The declaration of a NATS endpoint of the leading master. Each endpoint is one row in a table (`taskEndpoints`,
 * `roleEndpoints`, …), keyed by its subject without the cluster name; protocol/nats/endpoints.ts joins the tables.
 * Request validation, authorization, the audit log, service registration, NATS permissions, the web UI's allow list and
 * the reference documentation are all derived from the rows.
 */
import type { z } from 'zod';

/** A permission that the caller must have been granted; without `role`, for all roles. */
export interface RequiredGrant {
  readonly right: 'submit' | 'manage' | 'operate';
  readonly role?: string | undefined;
}

/**
 * Who may call an endpoint. The dispatcher authenticates every caller and checks this before it runs the handler.
 *
 * - `user`: every authenticated user.
 * - `operator`: only users with the `operate` permission.
 * - `agent`: only agents. NATS permissions keep users off the subject, and the dispatcher treats it like `operator`.
 * - `object`: depends on stored state, such as the owner of the named task, so the handler completes the check.
 * - a function: returns the grant that this request needs, or undefined if every user may send it.
 */
export type EndpointPermission<Request> =
  | 'user'
  | 'operator'
  | 'agent'
  | 'object'
  | ((request: Request, user: string) => RequiredGrant | undefined);

export interface AuditDetails {
  /** Defaults to the name of the endpoint. */
  readonly action?: string;
  /** IDs, names and settings; never a command or a secret. */
  readonly target: string;
  /** Frequent events are aggregated per minute, so that a busy user cannot push other entries out of the log. */
  readonly isFrequent?: boolean;
}

/**
 * How a request appears in the audit log; a function returns undefined for a request that changes nothing. Denied
 * requests are always logged, and `reply` is empty for them.
 */
export type EndpointAudit<Request, Reply> =
  'none' | ((request: Request, reply: Partial<Reply>) => AuditDetails | undefined);

/** Carries the type of a reply. Replies are not validated at run time. */
export interface ReplyType<Reply> {
  readonly type?: Reply;
}

export function replyType<Reply>(): ReplyType<Reply> {
  return {};
}

export interface EndpointDefinition<Schema extends z.ZodType, Reply> {
  /** One sentence, shown in the reference documentation and by `nats service info`. */
  readonly description: string;
  readonly request: Schema;
  /** Validates as `request` does, for an endpoint that is too frequent for that. */
  readonly parse?: (input: Readonly<Record<string, unknown>>) => z.output<Schema>;
  readonly reply: ReplyType<Reply>;
  readonly permission: EndpointPermission<z.output<Schema>>;
  readonly audit: EndpointAudit<z.output<Schema>, NoInfer<Reply>>;
  /** Whether the master relays this request for the web UI. */
  readonly webUi: boolean;
  /** The size limit of a request, checked before decoding. Default: `limits.taskRequestBytes`. */
  readonly maxBytes?: number;
  /** A lower size limit that depends on the decoded, not yet validated request. */
  readonly maxBytesFor?: (input: Readonly<Record<string, unknown>>) => number;
}

export function defineEndpoint<Schema extends z.ZodType, Reply>(
  definition: EndpointDefinition<Schema, Reply>,
): EndpointDefinition<Schema, Reply> {
  return definition;
}

/** The validated request of an endpoint. */
export type EndpointRequest<Row> = Row extends { request: infer Schema } ? z.output<Schema> : never;
export type EndpointReply<Row> = Row extends { reply: ReplyType<infer Reply> } ? Reply : never;

/** `task.submit` → `submit`. */
type Verb<Name> = Name extends `${string}.${infer Rest}` ? Rest : never;

/** The reply types of a table, keyed by the subject without its first token. */
export type EndpointReplies<Table> = {
  [Name in keyof Table as Verb<Name>]: EndpointReply<Table[Name]>;
};

/** Returns the request schemas of a table, keyed by the subject without its first token. */
export function requestSchemas<Table extends Record<keyof Table, { readonly request: z.ZodType }>>(
  table: Table,
): { readonly [Name in keyof Table as Verb<Name>]: Table[Name]['request'] } {
  const rows = Object.entries<{ readonly request: z.ZodType }>(table);
  return Object.fromEntries(
    rows.map(([name, { request }]) => [name.slice(name.indexOf('.') + 1), request]),
  ) as never;
}

// ── Common values of `audit` ────────────────────────────────────────────────────────────────────────────────

/** For administrative changes, which are rare: each gets its own entry, with all fields of the request. */
export function auditSettings(request: object): AuditDetails {
  const fields = Object.entries(request)
    .filter(([, value]) => value !== undefined && value !== false)
    .map(([name, value]) => `${name}=${typeof value === 'string' ? value : JSON.stringify(value)}`);
  return { target: fields.join(' ') };
}

export function auditFrequent(target = ''): AuditDetails {
  return { target, isFrequent: true };
}

export function auditTaskId(request: { readonly taskId: string }): AuditDetails {
  return auditFrequent(request.taskId);
}

export function auditName(
  request: { readonly name?: string | undefined },
  reply: { readonly name?: string | undefined },
): AuditDetails {
  return auditFrequent(request.name ?? reply.name);
}
