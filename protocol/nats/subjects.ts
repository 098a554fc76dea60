/**
 * Builds all NATS subjects; no other file contains subject strings. subject-table.ts lists who may
 * use them. This file loads no schemas, because every command imports it.
 *
 * A joined host is one that was added with `mesozoo join`. Its agent has a login of its own, which
 * NATS limits to subjects that contain the host's name.
 */

import { parseJoinedHost } from '../agents/agent-ids.ts';
import { escapeToken, LOCAL_USER } from '../auth/owners.ts';
import type { AgentId, Epoch, MasterId, MemberId, SessionId, TaskId } from '../core/ids.ts';
import type { SessionReplies, ZnodeRequestName } from '../znodes/znode-api.ts';
import type { CallName } from './calls.ts';

export type Role = 'coord' | 'master' | 'agent' | 'client';

/** The inbox prefix of each role's connections. Clients use the NATS default. */
export const inboxPrefixes: Readonly<Record<Role, string>> = {
  coord: '_MZ_INBOX.coord',
  master: '_MZ_INBOX.master',
  agent: '_MZ_INBOX.agent',
  client: '_INBOX',
};

/** Returns the inbox prefix of a joined host's agent. */
export function hostInboxPrefix(host: string): string {
  return `_MZ_INBOX.host.${host}`;
}

/**
 * Returns the joined host that owns `inbox`, or undefined if it belongs to another kind of
 * connection.
 */
export function parseInboxHost(inbox: string): string | undefined {
  return /^_MZ_INBOX\.host\.([^.]+)\./.exec(inbox)?.[1];
}

/**
 * Returns the joined host whose agent listens on a subject from a reply to `task.files`,
 * `task.attach` or `task.exec`.
 */
export function parseSubjectHost(subject: string): string | undefined {
  return /^[^.]+\.task\.at\.([^.]+)\.[^.]+$/.exec(subject)?.[1];
}

/** Not a valid host name, so it cannot collide with one. */
export const ANY_HOST = '_all';

/**
 * Returns the part of an inbox to which the agent of one joined host may publish, or every such
 * agent for the wildcard host name. The caller must append at least one token. `host` is undefined
 * if the sender is on no joined host, and may then publish to the whole inbox.
 */
export function hostWritableInbox(inbox: string, host: string | undefined): string {
  return host === undefined ? inbox : `${inbox}.at.${host}`;
}

/**
 * In characters of up to three bytes each. A subject that we publish on must fit into the server's
 * `max_control_line`.
 */
const INBOX_LENGTH_MAX = 1024;

const STANDARD_INBOX_PREFIXES = ['_INBOX', '_MZ_INBOX'];
/** NATS gives a request from another account a reply subject with this prefix. */
const IMPORT_REPLY_PREFIX = '_R_';

/** Returns all prefixes under which servers reply. `added` is the setting `replyPrefixes`. */
export function listReplyPrefixes(added: readonly string[] = []): string[] {
  return [...STANDARD_INBOX_PREFIXES, IMPORT_REPLY_PREFIX, ...added];
}

/**
 * Callers choose reply subjects, but the server publishes on them with its own permissions.
 * Accepting any subject would let a client impersonate the server.
 */
export function isReplySubject(subject: string, added: readonly string[] | undefined): boolean {
  return (
    listReplyPrefixes(added).some((prefix) => hasPrefix(subject, prefix)) &&
    subject.length <= INBOX_LENGTH_MAX &&
    !/[\s*>]/.test(subject) &&
    !subject.includes('..') &&
    !subject.endsWith('.')
  );
}

/**
 * Whether a caller may name this subject for a stream of events. The reply subject of an import
 * belongs to one request, and carries one message.
 */
export function isInbox(subject: string, added?: readonly string[]): boolean {
  return isReplySubject(subject, added) && !hasPrefix(subject, IMPORT_REPLY_PREFIX);
}

const HOST_REPORTS = `${inboxPrefixes.master}.reports.`;

/** Whether only servers publish and subscribe to this subject. */
export function isPeerSubject(subject: string): boolean {
  if (subject.startsWith(HOST_REPORTS)) return true;
  return /^[^._][^.]*\.(quorum\.(?!state)|(agent|master|history|secrets|replicas|submissions)\.)/.test(
    subject,
  );
}

/**
 * Whether a request on this subject can reach every cluster of that name in the account. An inbox
 * and the owner of a session are unique.
 */
export function isSharedRequestSubject(subject: string): boolean {
  return !/^(_|[^.]+\.session\.at\.)/.test(subject);
}

function hasPrefix(subject: string, prefix: string): boolean {
  return subject[prefix.length] === '.' && subject.startsWith(prefix);
}

/**
 * NATS queue groups. Each leadership has its own, so that a paused former leader that could not
 * unsubscribe takes no requests away from the new leader.
 */
export const queues = {
  coords: 'coords',
  supervisors: 'supervisors',
  leadingMaster: (epoch: Epoch) => `leading-master-${epoch}`,
} as const;

/**
 * The NATS services and their descriptions. Twenty characters fit into the table of `nats service
 * ls`.
 */
export const services = {
  'mesozoo-cluster': 'State and settings.',
  'mesozoo-cron': 'Tasks on schedules.',
  'mesozoo-frameworks': 'Calls of frameworks.',
  'mesozoo-services': 'Runs services.',
  'mesozoo-sessions': 'Sessions of clients.',
  'mesozoo-tasks': 'Runs tasks.',
  'mesozoo-znodes': 'The tree of znodes.',
} as const;
export type ServiceName = keyof typeof services;

/** Returns the token under which a rank's output is published. Rank 0 uses the plain task id. */
export function outputTopic(taskId: string, rank: number): string {
  return rank === 0 ? taskId : `${taskId}_${rank}`;
}

const FILES_CALL = 'task.at.files-';

function hostToken(agentId: string): string {
  const host = parseJoinedHost(agentId);
  return host === undefined ? '' : `${host}.`;
}

/**
 * Returns the subject builders of a cluster (`mz` by default). With `owner`, requests to the master
 * and task events use that user's subjects. Subscribers pass `*` for every owner except `local`.
 */
export function createSubjects(cluster: string, owner: string = LOCAL_USER) {
  const token = owner === '*' ? owner : escapeToken(owner);
  const owned = owner === LOCAL_USER ? cluster : `${cluster}.as.${token}`;
  const fromHost = (host: string) => `${cluster}.agent.of.${host}`;
  const taskAt = (agentId: string, token: string) =>
    `${cluster}.task.at.${hostToken(agentId)}${token}`;
  const filesAt = (agentId: string) => taskAt(agentId, `files-${agentId}`);
  return {
    /** Matches every request to the master; each has two tokens. */
    requests: () => `${owned}.*.*`,
    endpoint: (name: CallName) => {
      if (name.startsWith(FILES_CALL)) return filesAt(name.slice(FILES_CALL.length));
      return `${name.startsWith('znode.') ? cluster : owned}.${name}`;
    },
    taskEvents: (id: TaskId | '*') => `${owned}.task.events.${id}`,
    taskLogs: (id: TaskId | '*', stream: 'stdout' | 'stderr') =>
      `${owned}.task.logs.${id}.${stream}`,
    filesAt,
    taskAt,
    znode: (name: ZnodeRequestName) => `${cluster}.znode.${name}`,
    session: (name: keyof SessionReplies) => `${cluster}.session.${name}`,
    /**
     * `run` changes at each start of the member, so requests to an earlier run get "no responders"
     * and the client reattaches.
     */
    atMember: (member: MemberId, run: string) => `${cluster}.session.at.${member}-${run}.>`,
    /**
     * `token` changes with each attachment and is known only to the session's client. The session
     * id alone, which the Stat of every ephemeral znode reveals, is not enough to act as the
     * session.
     */
    sessionOwner: (member: MemberId, run: string, token: string) =>
      `${cluster}.session.at.${member}-${run}.${token}`,
    atSessionOwner: (sessionOwner: string, name: ZnodeRequestName | 'ping') =>
      `${sessionOwner}.${name}`,
    atAnySessionOwner: (name: ZnodeRequestName) => `${cluster}.session.at.*.*.${name}`,
    /**
     * A master subscribes to ask for this step of extension of its session
     * (docs/design/actors.md#busy-hosts). The subject is among the masters' inboxes, so no other
     * role can subscribe.
     */
    sessionExtension: (session: SessionId, step: number) =>
      `${inboxPrefixes.master}.extension.${session}.${step}`,
    frameworkCall: () => `${owned}.framework.call`,
    frameworkAlive: (streamId: string) => `${owned}.framework.alive.${streamId}`,
    logLevel: () => `${cluster}.log.level`,
    serverEvents: () => `${cluster}.server.events`,
    inspectStart: () => `${cluster}.inspect.start`,
    /**
     * Ids may contain dots, as attempt ids do. Characters that are illegal in a subject are
     * replaced.
     */
    inspect: (kind: string, id: string) =>
      `${cluster}.inspect.${kind}.${id.replace(/[^\x21-\x7e]|[*>]|^\.|\.$|\.(?=\.)/g, '_')}`,
    /** For subscribers: the events of all actors, or of one kind. */
    inspectAll: (kind: string | '*' = '*') => `${cluster}.inspect.${kind}.>`,
    quorumAll: () => `${cluster}.quorum.all`,
    quorumMember: (member: MemberId) => `${cluster}.quorum.member.${member}`,
    quorumBulk: (member: MemberId) => `${cluster}.quorum.bulk.${member}`,
    quorumState: () => `${cluster}.quorum.state`,
    /** The agent of a joined host passes its host's name. */
    toMaster: (id: MasterId, host?: string) =>
      host === undefined ? `${cluster}.master.to.${id}` : `${fromHost(host)}.to.${id}`,
    fromHost,
    /**
     * Wildcards that match `toAgent` and `taskAt` for the agents of one joined host; undefined
     * selects the agents of no joined host.
     */
    toHost: (host: string) => `${cluster}.agent.to.${host}.*`,
    atHost: (host: string | undefined) =>
      `${cluster}.task.at.${host === undefined ? '' : `${host}.`}*`,
    seekLeader: (host?: string) =>
      host === undefined ? `${cluster}.agent.request.leader` : `${fromHost(host)}.seek`,
    relayFromHost: (host: string, subject: string) => `${fromHost(host)}.pass.${subject}`,
    leaderAnnouncement: () => `${cluster}.agent.all`,
    agentRequest: (name: 'inputs' | 'login' | 'source' | 'task' | 'use' | '*') =>
      `${cluster}.agent.request.${name}`,
    supervisors: (which: 'any' | 'all' | 'heard' | 'unheard') => `${cluster}.supervisors.${which}`,
    /** Where a coord or master meets another with its identity (docs/design/hosts.md#copies). */
    coordClaim: (member: MemberId) => `${cluster}.quorum.member.${member}-claim`,
    masterClaim: (id: MasterId) => `${cluster}.history.to.${id}-claim`,
    /** Among the masters' inboxes, because coords may publish nowhere else to a master. */
    duplicates: () => `${inboxPrefixes.master}.duplicates.${cluster}`,
    /** Among the masters' inboxes too. The agent of a joined host passes its host's name. */
    hostReports: (host?: string) =>
      host === undefined ? `${HOST_REPORTS}${cluster}` : `${fromHost(host)}.report`,
    secrets: () => `${cluster}.secrets.all`,
    sourceReplicas: (id: MasterId | undefined) =>
      `${cluster}.replicas.sources.${id === undefined ? 'all' : `to.${id}`}`,
    submissions: () => `${cluster}.submissions.all`,
    historyAll: () => `${cluster}.history.all`,
    historyTo: (id: MasterId) => `${cluster}.history.to.${id}`,
    toAgent: (id: AgentId) => `${cluster}.agent.to.${hostToken(id)}${id}`,
  };
}
export type Subjects = ReturnType<typeof createSubjects>;
