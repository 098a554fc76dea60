/**
 * Derives the NATS permissions of each login from the subject table.
 *
 * `local` is the user that started the cluster, and logs in with the role `client`. Every other
 * user sends requests under `as.<user>`, which is how the master knows the caller.
 */
import { escapeToken, getInboxPrefix } from '../auth/owners.ts';
import { type SubjectRow, subjectTable } from './subject-table.ts';
import { createSubjects, inboxPrefixes, listReplyPrefixes, type Role } from './subjects.ts';

export interface Permissions {
  /** Subjects, with NATS' wildcards. */
  readonly publish: readonly string[];
  readonly subscribe: readonly string[];
  /** Exceptions from `publish`. */
  readonly denyPublish?: readonly string[];
  /**
   * Allows one prompt reply on the reply subject of a message. Frameworks need this to answer
   * heartbeats.
   */
  readonly allowResponses?: boolean;
}

/** Service discovery: clients send requests, and actors reply. */
const SERVICES = '$SRV.>';
/** Operator-only subjects. No master authorizes these requests, so NATS has to. */
const OPERATOR_ONLY = /^(znode\.reconfig|log\.level|inspect\.)/;

/** `cluster`: the first token of every subject. `replyPrefixes`: those that the operator has added. */
export function rolePermissions(
  role: Role,
  cluster: string,
  replyPrefixes: readonly string[] = [],
): Permissions {
  const publishes = subjectTable.filter((row) => row.publishes.includes(role));
  const listens = subjectTable.filter((row) => row.listens.includes(role));
  // Only a master may publish on behalf of a user, which it does for the web UI.
  const publishesForOwners = publishes.filter(
    (row) => isOwned(row) && (row.kind === 'event' || role === 'master'),
  );
  const anyOwner = `${cluster}.as.*`;
  const isClient = role === 'client';
  return {
    publish: [
      ...toPatterns(publishes, cluster),
      ...toPatterns(publishesForOwners, anyOwner),
      ...(isClient ? [] : listReplyPrefixes(replyPrefixes).map((prefix) => `${prefix}.>`)),
      SERVICES,
    ],
    subscribe: [
      ...toSubscribePatterns(listens, cluster),
      ...toSubscribePatterns(
        isClient || role === 'master' ? listens.filter(isOwned) : [],
        anyOwner,
      ),
      `${inboxPrefixes[role]}.>`,
      ...(isClient ? replyPrefixes.map((prefix) => `${prefix}.>`) : [SERVICES]),
    ],
    ...(isClient && { allowResponses: true }),
  };
}

/**
 * Returns the permissions of a user other than `local`. Users may not send replies, because a reply
 * subject could be anyone's subject. For the same reason they cannot subscribe to subjects on which
 * they may publish.
 */
export function userPermissions(cluster: string, user: string, isOperator: boolean): Permissions {
  const isPermitted = (row: SubjectRow) => isOperator || !OPERATOR_ONLY.test(row.pattern);
  const publishes = subjectTable.filter(
    (row) => row.publishes.includes('client') && isPermitted(row),
  );
  const listens = subjectTable.filter((row) => row.listens.includes('client'));
  const userPrefix = `${cluster}.as.${escapeToken(user)}`;
  const subscribable = isOperator
    ? [
        ...toSubscribePatterns(listens, cluster),
        ...toSubscribePatterns(listens.filter(isOwned), `${cluster}.as.*`),
      ]
    : toSubscribePatterns(listens.filter(isOwned), userPrefix);
  return {
    publish: [
      ...toPatterns(publishes.filter(isOwned), userPrefix),
      ...toPatterns(
        publishes.filter((row) => !isOwned(row)),
        cluster,
      ),
      SERVICES,
    ],
    // A session's requests are allowed by a wildcard, which would let any user send `reconfig`
    // there.
    ...(!isOperator && { denyPublish: [createSubjects(cluster).atAnySessionOwner('reconfig')] }),
    subscribe: [...subscribable, `${getInboxPrefix(user)}.>`],
  };
}

/** A host that vouches for a user can neither ask for the user's password nor overhear it. */
export function vouchedPermissions(cluster: string, user: string): Permissions {
  const { publish, denyPublish = [], subscribe } = userPermissions(cluster, user, false);
  const events = subscribe.filter((subject) => !subject.startsWith(getInboxPrefix(user)));
  return {
    publish,
    denyPublish: [...denyPublish, createSubjects(cluster, user).endpoint('user.password')],
    subscribe: [...events, `${getInboxPrefix(user, true)}.>`],
  };
}

/**
 * Whether the subject is prefixed with `as.<owner>` for users: true for requests to the master, and
 * for task events and logs.
 */
function isOwned({ kind, pattern, publishes, listens }: SubjectRow): boolean {
  if (kind === 'event') return pattern.startsWith('task.');
  return publishes.includes('client') && listens.join() === 'master';
}

/**
 * A login that may use a whole family of subjects gets a wildcard (`task.*`), so that a misspelled
 * request fails with "no responders". `znode.get` is also listed explicitly because it is a prefix
 * of `znode.get.bulk`; nats-server 2.10.27 denies it otherwise.
 */
function toPatterns(rows: readonly SubjectRow[], prefix: string): string[] {
  const permitted = new Set(rows);
  const incomplete = new Set(subjectTable.filter((row) => !permitted.has(row)).map(getFamily));
  const families = rows.map(getFamily);
  const patterns = rows.map(({ pattern }, index) => {
    const family = families[index];
    const isComplete = family !== undefined && !incomplete.has(family);
    const hasSeveral = families.indexOf(family) !== families.lastIndexOf(family);
    const beginsAnother = rows.some((other) => other.pattern.startsWith(`${pattern}.`));
    return `${prefix}.${isComplete && hasSeveral && !beginsAnother ? `${family}.*` : pattern}`;
  });
  return [...new Set(patterns)];
}

/** Returns the first token of a two-token subject. */
function getFamily({ pattern }: SubjectRow): string | undefined {
  return /^([^.]+)\.[^.]+$/.exec(pattern)?.[1];
}

/**
 * The server compares a subscription's wildcards literally: `task.logs.>` is not covered by
 * `task.logs.*.stdout`.
 */
function toSubscribePatterns(rows: readonly SubjectRow[], prefix: string): string[] {
  const widened = toPatterns(rows, prefix).map((pattern) =>
    pattern.replace(/(\.task\.(events|logs))\..*$/, '$1.>'),
  );
  return [...new Set(widened)];
}
