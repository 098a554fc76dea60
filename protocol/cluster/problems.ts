/**
 * A problem is something that a person must act on. The leading master derives one list of them
 * (docs/design/masters.md#problems), and a problem leaves that list by itself when its cause is
 * gone.
 */
import { formatImageDenial } from '../auth/image-permission.ts';

/** The codes are stable. docs/reference/problems.md is generated from their meanings. */
export const problemCodes = {
  NO_QUORUM: 'The coords have no quorum.',
  NO_MASTER: 'No master leads.',
  COORD_FAILED: 'A coord does not answer, has no vote or does not serve clients.',
  COORD_WARNING: "Clients' znodes or sessions are near their limit, or a coord requires no login.",
  MASTER_MISSING: 'Fewer masters run than the hosts are configured for.',
  MASTER_WARNING:
    'The history is incomplete, a record is ignored, a route is missing, or a copy was refused.',
  AGENT_UNREACHABLE: 'A host is down, or an agent is unreachable.',
  AGENT_FAULT: 'A host cannot start some or all tasks.',
  LEAVE_WAITING: 'A leaving host has volumes that must be moved or given up.',
  TASK_HELD: 'A task was lost too often, or may have run already, and waits for its release.',
  TASK_UNREACHABLE: 'Tasks wait for an unreachable agent, until it returns or somebody decides.',
  RUN_STOPPED: 'An error has stopped runs of a workflow, which wait to be retried.',
  SERVICE_DEGRADED: 'A service lacks ready instances, is in a crash loop or has failed.',
  DEPLOYMENT_FAILED: "A service's latest deployment has failed in the last hour.",
  DEPLOYMENT_WAITING: 'A deployment awaits its promotion, or cannot start its instances.',
  CONFIG_UNPUBLISHED: 'A configuration key cannot be written to its znode.',
  INGRESS_MISSING: 'Services have domains, but no host runs the ingress.',
  INGRESS_FAILING: 'Caddy cannot serve on an ingress host, or an own certificate is unusable.',
  CERTIFICATE_MISSING: 'An ingress host has no certificate for a domain.',
  SECRET_OUTDATED: 'A failed deployment has left a service with the earlier value of a secret.',
  SOURCE_MISSING: 'No running master has a source that a task, schedule or service needs.',
  VOLUME_LOST: 'A service has lost a volume, and waits for its owner.',
  VOLUME_STRANDED: 'A volume is on an agent that no host runs any more, as after a restore.',
  VOLUME_FILLING: 'A volume is at least 80 % full.',
  VOLUME_MOVE_STUCK: 'The move of a volume has made no progress for five minutes.',
  VOLUME_MOVE_FAILED: 'The move of a volume has failed in the last hour.',
  IMAGE_DENIED: "A user's containers will not start again, for lack of the permission `docker`.",
  TASK_UNSCHEDULABLE: 'No active agent could run a waiting task, even when idle.',
  FRAMEWORK_DISCONNECTED: 'A framework has tasks, but no scheduler.',
  REQUESTS_DROPPED: 'The leading master has dropped task requests in the last 15 minutes.',
  SCHEDULE_FAILING: "A schedule's last run has failed, or could not be submitted.",
  SCHEDULE_OVERDUE: 'A schedule has not succeeded for longer than its timetable explains.',
  TABLE_FILLING: "A limited table, or a user's share of it, is at least 80 % full.",

  BACKUP_FAILING:
    'A scheduled backup has failed twice in a row, or lacks secrets that a restore needs.',
  BACKUP_OVERDUE: 'No backup has succeeded for longer than its timetable explains.',
  DISK_FILLING: "A host's disk is nearly full.",
  CLOCK_SKEW: "A host's clock differs from the others.",
  CERTIFICATE_EXPIRING: 'A certificate expires soon, or has expired.',
  INSTALLATION_MISSING: 'Node or mesozoo was removed under a running host.',
  SERVER_FAILING:
    'A server keeps exiting, has lost its supervisor or its data directory, or can lose messages.',

  CLOCK_UNTRUSTED: "The leading master's clock has jumped, so nothing expires by it yet.",

  WEBHOOK_FAILING: 'The webhook does not accept the changes of this list.',
  HEARTBEAT_FAILING: 'The heartbeat URL does not accept calls.',
} as const;
export type ProblemCode = keyof typeof problemCodes;

/**
 * The most severe first. `unavailable`: requests are not served. `degraded`: they are, but
 * something has failed. A `warning` changes neither the cluster's health nor an exit code.
 */
export const severities = ['unavailable', 'degraded', 'warning'] as const;
export type Severity = (typeof severities)[number];

export interface Problem {
  readonly code: ProblemCode;
  readonly severity: Severity;
  /** `cluster`, or `KIND/NAME`: `host/n1`, `schedule/ada/dump`, `service/web`, `table/users`. */
  readonly object: string;
  /**
   * What is wrong: a sentence that names the object, without a capital or a period. It may contain
   * names that users and agents choose.
   */
  readonly message: string;
  /** The next step, in the imperative. It says who must take it, and where, if that matters. */
  readonly remedy: string;
  /** The wall time at which the problem began. */
  readonly sinceMs?: number | undefined;
  /** The wall time until which an operator has muted the problem. */
  readonly mutedUntilMs?: number | undefined;
  /** The user whose object this is. Unless that is an operator, the problem is only a warning. */
  readonly owner?: string | undefined;
  /** For a service: the host, volume or other service that it waits for, as an `object`. */
  readonly cause?: string | undefined;
  /** The numbers of the first tasks that the remedy acts on, or of a schedule's failed run. */
  readonly tasks?: readonly string[] | undefined;
  /** The agent that the remedy acts on. */
  readonly agentId?: string | undefined;
}

/** What a problem says to people. */
export type ProblemText = Pick<Problem, 'message' | 'remedy'>;

/** Returns the problems that exist now. It changes nothing, and does not visit every task. */
export type ProblemSource = () => Iterable<Problem>;

/** Where a component of the leading master adds its source, once, when it is constructed. */
export interface ProblemSources {
  add(source: ProblemSource): void;
}

/** Returns a problem's identity. Its message may change while it remains the same problem. */
export function getProblemKey({ code, object }: Pick<Problem, 'code' | 'object'>): string {
  return `${code} ${object}`;
}

/** Returns the message and the remedy as one line. */
export function formatProblem({ message, remedy }: ProblemText): string {
  return remedy === '' ? message : `${message}: ${remedy}`;
}

export function compareSeverity(a: Problem, b: Problem): number {
  return severities.indexOf(a.severity) - severities.indexOf(b.severity);
}

export function isMuted({ mutedUntilMs }: Problem): boolean {
  return mutedUntilMs !== undefined;
}

/** Despite its name, which is stable, this code degrades the cluster. */
export function createMasterWarning(object: string, text: ProblemText): Problem {
  return { code: 'MASTER_WARNING', severity: 'degraded', object, ...text };
}

/** Whether the problem is one of the servers, which halts an upgrade. A refused copy is not. */
export function isServerProblem({ code, object }: Problem): boolean {
  // The entry `more` may stand for refused copies.
  return code === 'MASTER_WARNING' && object !== 'more' && !object.startsWith('copy/');
}

/** `work` names what uses an image, such as `service web`. */
export function createImageProblem(owner: string, work: string): Problem {
  const text = { message: `${work} will not start again`, remedy: formatImageDenial(owner) };
  return { code: 'IMAGE_DENIED', severity: 'warning', object: `user/${owner}`, owner, ...text };
}

/**
 * Returns the list for display, in which one cause has one entry. That entry names the services
 * that it affects, and is as severe as the worst of them. Muted problems come last.
 */
export function groupByCause(problems: readonly Problem[]): (Problem & { affected: string[] })[] {
  const active = problems.filter((one) => !isMuted(one));
  // A host's other problems, such as its clock, are not what its services wait for.
  const causes = active.filter(({ code, object, cause }) =>
    object.startsWith('host/') ? code.startsWith('AGENT_') : cause === undefined,
  );
  const findCause = (one: Problem) => causes.find(({ object }) => object === one.cause) ?? one;
  const entries = Array.from(Map.groupBy(active, findCause), ([cause, group]) => ({
    ...cause,
    severity: group.toSorted(compareSeverity)[0]!.severity,
    affected: group.filter((one) => one !== cause).map(({ object }) => object.split('/')[1]!),
  }));
  return [...entries, ...problems.filter(isMuted).map((one) => ({ ...one, affected: [] }))];
}
