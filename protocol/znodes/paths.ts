/** The paths of the system's own znodes (public), and path validation. */
import type { AgentId, AttemptId, FrameworkId, MemberId, TaskId } from '../core/ids.ts';
import { limits } from '../core/limits.ts';

export const treePaths = {
  /**
   * The masters' election: ephemeral sequential znodes such as `json.info_0000000001`, as in Mesos.
   */
  masters: '/mesos',
  masterPrefix: 'json.info_',
  root: '/mesozoo',
  agents: '/mesozoo/agents',
  tasks: '/mesozoo/tasks',
  /**
   * The parent of the frameworks' records. The leading master also increments this znode's version
   * with each multi, so that a multi fails if an earlier one has failed.
   */
  frameworks: '/mesozoo/frameworks',
  /** Settings made by operators. Created on first use. */
  roles: '/mesozoo/roles',
  policy: '/mesozoo/policy',
  maintenance: '/mesozoo/maintenance',
  /** Backfill reservations and the run times of recent tasks. Created on first use. */
  backfill: '/mesozoo/backfill',
  /** The hosts on which tasks have failed that then succeeded elsewhere. Created on first use. */
  suspectHosts: '/mesozoo/suspect-hosts',
  /** The sealed URLs of the webhook and the heartbeat, and the mutes. Created on first use. */
  alerts: '/mesozoo/alerts',
  /** Since when each problem exists, and whether it was posted. Created on first use. */
  problems: '/mesozoo/problems',
  /** The users' fair-share usage. Created on first use. */
  fairShare: '/mesozoo/fair-share',
  /** Users, their permissions and the audit log. Each is created on first use. */
  users: '/mesozoo/users',
  removedUsers: '/mesozoo/removed-users',
  grants: '/mesozoo/grants',
  audit: '/mesozoo/audit',
  /** The host registry: hosts and pending invitations. The supervisors write it. */
  hostRegistry: '/mesozoo/hosts',
  /** The last resources and attributes of the agents of those hosts. Created on first use. */
  hostAgents: '/mesozoo/host-agents',
  /** The hosts' last reports, if they name problems. Created on first use. */
  hostReports: '/mesozoo/host-reports',
  /** Written in order to read the cluster's time from its Stat. */
  clock: '/mesozoo/clock',
  /** Written after each backup, so that its Stat has the time of the last one. */
  lastBackup: '/mesozoo/last-backup',
  /** The maintenance schedule of hosts. Created on first use. */
  hostMaintenance: '/mesozoo/host-maintenance',
  /** Agents that were stopped with running tasks and are expected back. Created on first use. */
  restarts: '/mesozoo/restarts',
  /** Frameworks' reservations. Created on first use. */
  reservations: '/mesozoo/reservations',
  /** Metadata about tasks that have moved from the tree to the history. Created on first use. */
  history: '/mesozoo/history',
  /** The segments that have the records of calls. Created on first use. */
  calls: '/mesozoo/calls',
  callSegment: (serial: number) => `/mesozoo/calls/${String(serial).padStart(15, '0')}`,
  /** The functions that workers have declared. Created on first use. */
  functions: '/mesozoo/functions',
  /** When tasks were last in use. Created on first use. */
  uses: '/mesozoo/uses',
  /** One child for each committed source, which only the system can list. Created on first use. */
  sources: '/mesozoo/sources',
  /** Which leader has numbered which ends of tasks. Created on first use. */
  endTerms: '/mesozoo/end-terms',
  /** Receipts of the latest task requests. Created when the cluster first has a standby master. */
  receipts: '/mesozoo/receipts',
  /** The settings of a coord that concern all coords. Each writes its own. */
  coord: (id: MemberId) => `/mesozoo/coord-${id}`,
  agent: (id: AgentId) => `/mesozoo/agents/${id}`,
  /** The task request, written once. */
  task: (id: TaskId) => `/mesozoo/tasks/${hashToBucket(id)}/${id}`,
  /** The task's state, attempt and history: small, and rewritten often. */
  taskState: (id: TaskId) => `/mesozoo/tasks/${hashToBucket(id)}/${id}/state`,
  /**
   * Exists once the znodes of tasks, schedules and launches have ACLs that only let the system read
   * them.
   */
  closed: '/mesozoo/closed',
  schedules: '/mesozoo/cron',
  schedule: (name: string) => `/mesozoo/cron/${name}`,
  scheduleState: (name: string) => `/mesozoo/cron/${name}/state`,
  /** The records of services and configuration keys. Each is created on first use. */
  services: '/mesozoo/services',
  serviceVersions: '/mesozoo/service-versions',
  serviceInstances: '/mesozoo/service-instances',
  serviceEnds: '/mesozoo/service-ends',
  configVersions: '/mesozoo/config-versions',
  /** The znode of role `a/b` is a child of that of `a`. */
  role: (name: string) => `/mesozoo/roles/${name}`,
  framework: (id: FrameworkId) => `/mesozoo/frameworks/${id}`,
  /** A framework's launches, until it has acknowledged their final status. */
  launches: (id: FrameworkId) => `/mesozoo/frameworks/${id}/tasks`,
  launch: (id: FrameworkId, attempt: AttemptId) => `/mesozoo/frameworks/${id}/tasks/${attempt}`,
} as const;

/** All 256 buckets, `00` to `ff`. */
export const taskBuckets: readonly string[] = Array.from({ length: 256 }, (_, index) =>
  index.toString(16).padStart(2, '0'),
);

/** Hashes a task id (FNV-1a) to a bucket, so that no list of children outgrows a message. */
export function hashToBucket(id: string): string {
  let hash = 0x811c9dc5;
  for (let index = 0; index < id.length; index++)
    hash = Math.imul(hash ^ id.charCodeAt(index), 0x01000193) >>> 0;
  return (hash & 0xff).toString(16).padStart(2, '0');
}

/**
 * Returns an error message, or undefined if the path is valid. The rules are ZooKeeper's
 * (PathUtils.validatePath): absolute, no empty names, no "." or "..", no trailing slash, and no
 * null, control, surrogate or private-use characters. With `sequential`, a number will be appended
 * to the last name, so a trailing slash, "." or ".." is valid there.
 */
export function validatePath(path: string, sequential = false): string | undefined {
  if (isSimplePath(path)) return undefined;
  if (path.length === 0) return 'the path is empty';
  if (!path.startsWith('/')) return 'the path must begin with "/"';
  if (path.length * 3 > limits.pathBytes && utf8Bytes(path) > limits.pathBytes)
    return `the path is longer than ${limits.pathBytes} bytes`;
  if (path === '/') return undefined;
  const fullPath = sequential ? `${path}0` : path;
  if (fullPath.endsWith('/')) return 'the path must not end with "/"';
  for (const name of fullPath.slice(1).split('/')) {
    if (name === '') return 'the path has an empty node name ("//")';
    if (name === '.' || name === '..') return 'relative paths ("." and "..") are not allowed';
  }
  // biome-ignore lint/suspicious/noControlCharactersInRegex: they are what is refused
  const illegal = /[\u0000-\u001f\u007f-\u009f\ud800-\uf8ff\ufff0-\uffff]/.exec(fullPath);
  if (illegal !== null)
    return `the path has the character U+${illegal[0].charCodeAt(0).toString(16).padStart(4, '0')}, which is not allowed`;
  return undefined;
}

/**
 * Fast path for nearly all paths: printable ASCII, within the length limit, and no name starting
 * with a dot.
 */
function isSimplePath(path: string): boolean {
  return path.length <= limits.pathBytes && SIMPLE_PATH.test(path);
}

/**
 * Each name consists of the characters from space to tilde except the slash, and does not start
 * with a dot.
 */
const SIMPLE_PATH = /^(?:\/[ -\-0-~][ -.0-~]*)+$/;

function utf8Bytes(text: string): number {
  return new TextEncoder().encode(text).length;
}

export function parentPath(path: string): string {
  const slash = path.lastIndexOf('/');
  return slash <= 0 ? '/' : path.slice(0, slash);
}

export function baseName(path: string): string {
  return path.slice(path.lastIndexOf('/') + 1);
}

/** The znode from which ZooKeeper clients read the membership. */
export const CONFIG_PATH = '/zookeeper/config';

/** The name of a child of `treePaths.calls`. */
export const SEGMENT_NAME = /^\d{15}$/;
