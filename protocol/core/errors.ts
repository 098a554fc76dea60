/**
 * The error catalogue. `meaning` is the default message, and appears in docs/reference/errors.md.
 *
 * A definite error guarantees that nothing was changed; after an indefinite one the write may have
 * been applied. `zookeeper` is the matching number of ZooKeeper's KeeperException.Code.
 */
export interface ErrorKind {
  readonly definite: boolean;
  /** The same request may succeed later, for example after an election. */
  readonly transient?: true;
  readonly meaning: string;
  readonly zookeeper?: number;
}

export const errorCatalogue = {
  // requests
  BAD_REQUEST: {
    definite: true,
    meaning: 'the request is malformed, or a field has an invalid type or value',
    zookeeper: -8,
  },
  UNKNOWN_FIELD: {
    definite: true,
    meaning: 'the request has an unknown field; check its spelling',
    zookeeper: -8,
  },
  PAYLOAD_TOO_LARGE: {
    definite: true,
    meaning: 'the request or its reply exceeds the size limit',
    zookeeper: -8,
  },
  TOO_MANY_REQUESTS: {
    definite: true,
    transient: true,
    meaning: 'a request queue is full; retry later',
  },
  NOT_LEADER: {
    definite: true,
    transient: true,
    meaning: 'this coord or master is not the leader; retry the request',
  },
  UNAVAILABLE: {
    definite: true,
    transient: true,
    meaning: 'there is currently no quorum of coords or no leading master; retry later',
  },
  TIMEOUT: {
    definite: false,
    transient: true,
    meaning: 'no reply before the deadline; the request may have been applied',
    zookeeper: -7,
  },
  CONNECTION_LOST: {
    definite: false,
    transient: true,
    meaning: 'the connection was lost before the reply; the request may have been applied',
    zookeeper: -4,
  },
  ABORTED: {
    definite: false,
    meaning: 'the caller aborted the call before the reply; the request may have been applied',
  },
  INTERNAL: { definite: false, meaning: 'internal error; see the server log', zookeeper: -1 },
  // znodes
  NO_NODE: { definite: true, meaning: 'the znode does not exist', zookeeper: -101 },
  NO_AUTH: {
    definite: true,
    meaning: 'the ACL of the znode does not permit this operation',
    zookeeper: -102,
  },
  BAD_VERSION: {
    definite: true,
    meaning: 'the version of the znode does not match the expected version',
    zookeeper: -103,
  },
  NO_CHILDREN_FOR_EPHEMERALS: {
    definite: true,
    meaning: 'an ephemeral znode cannot have children',
    zookeeper: -108,
  },
  NODE_EXISTS: { definite: true, meaning: 'the znode already exists', zookeeper: -110 },
  NOT_EMPTY: {
    definite: true,
    meaning: 'the znode has children; delete them first',
    zookeeper: -111,
  },
  INVALID_ACL: {
    definite: true,
    meaning: 'the ACL is empty or has an unknown scheme, id or permission',
    zookeeper: -114,
  },
  QUOTA_EXCEEDED: {
    definite: true,
    meaning:
      'a hard quota, the limit on the znodes of clients, or that of a table such as the services is reached; remove something first',
    zookeeper: -125,
  },
  BAD_PATH: { definite: true, meaning: 'the path is not a valid znode path', zookeeper: -8 },
  RUNTIME_INCONSISTENCY: {
    definite: true,
    meaning: 'not attempted, because an earlier operation of the multi failed',
    zookeeper: -2,
  },
  // sessions
  SESSION_EXPIRED: {
    definite: true,
    meaning: 'the session does not exist or has expired; open a new session',
    zookeeper: -112,
  },
  SESSION_MOVED: {
    definite: true,
    meaning: 'the session has moved to another coord',
    zookeeper: -118,
  },
  SEQUENCE_GAP: {
    definite: true,
    meaning: 'an earlier write of the session is missing; resend that write first',
  },
  REPLY_EXPIRED: {
    definite: false,
    meaning: 'the write was applied, but its reply is no longer stored or too large',
  },
  AUTH_FAILED: {
    definite: true,
    meaning: 'authentication failed: the credentials are not valid',
    zookeeper: -115,
  },
  // ZooKeeper protocol only
  MARSHALLING_ERROR: {
    definite: true,
    meaning: 'the request cannot be decoded as its declared type',
    zookeeper: -5,
  },
  UNIMPLEMENTED: {
    definite: true,
    meaning: 'the request type is unknown or disabled on this server',
    zookeeper: -6,
  },
  SESSION_REQUIRES_AUTH: {
    definite: true,
    meaning: 'this coord serves only authenticated sessions',
    zookeeper: -124,
  },
  NOT_READ_ONLY: {
    definite: true,
    meaning: 'this coord has lost the quorum and is read-only; connect to another coord',
    zookeeper: -119,
  },
  RECONFIG_DISABLED: {
    definite: true,
    meaning: 'reconfiguration is disabled; set reconfigEnabled in zoo.cfg',
    zookeeper: -123,
  },
  RECONFIG_IN_PROGRESS: {
    definite: true,
    meaning: 'another reconfiguration is in progress; retry later',
    zookeeper: -14,
  },
  NEW_CONFIG_NO_QUORUM: {
    definite: true,
    meaning:
      'a majority of the new members, and every joining member, must be connected and up to date',
    zookeeper: -13,
  },
  NO_WATCHER: { definite: true, meaning: 'the watch does not exist', zookeeper: -121 },
  // users and permissions
  NOT_ALLOWED: {
    definite: true,
    meaning:
      'permission denied: the user lacks a permission; an operator can add it with "mesozoo grant"',
  },
  NO_USER: { definite: true, meaning: 'the user does not exist' },
  NO_GRANT: {
    definite: true,
    meaning: 'the grant does not exist; "mesozoo grant" lists all grants',
  },
  // tasks
  NO_FUNCTION: {
    definite: true,
    meaning: 'no worker has declared a function of this name that the caller may call',
  },
  NO_TASK: { definite: true, meaning: 'the task does not exist' },
  NO_HISTORY: {
    definite: true,
    meaning:
      'the task history on the leading master is incomplete or its disk is failing; see "mesozoo status history"',
  },
  POSITION_EXPIRED: {
    definite: true,
    meaning: 'some ends of tasks after the position are no longer retained',
  },
  POSITION_INVALID: {
    definite: true,
    meaning: 'the position is from another cluster, or from before a restore',
  },
  LEASE_ENDED: {
    definite: true,
    meaning: 'the session or task in lease has ended or never existed',
  },
  NO_DEPENDENCY: { definite: true, meaning: 'a task in dependsOn does not exist' },
  NO_DIRECTORY: {
    definite: true,
    meaning: "the task's working directory does not exist on any agent that could run it",
  },
  NO_SERVICE: { definite: true, meaning: 'the service does not exist' },
  NO_CONFIG_KEY: { definite: true, meaning: 'the configuration key does not exist' },
  NO_SECRET: { definite: true, meaning: 'the named secret does not exist' },
  NO_SOURCE: { definite: true, meaning: 'the owner has no source with this id' },
  NO_VERSION: {
    definite: true,
    meaning: 'the version or deployment does not exist, or is no longer retained',
  },
  PORT_IN_USE: { definite: true, meaning: 'another service has this port, or tasks may get it' },
  DOMAIN_IN_USE: { definite: true, meaning: 'another service has this domain' },
  NO_SCHEDULE: { definite: true, meaning: 'the schedule does not exist' },
  SCHEDULE_EXISTS: {
    definite: true,
    meaning: 'a different schedule with this name already exists',
  },
  TOO_MANY_SCHEDULES: {
    definite: true,
    meaning: 'the maximum number of schedules has been reached; remove one first',
  },
  DEPENDENCY_CYCLE: { definite: true, meaning: 'the task dependencies form a cycle' },
  DEADLOCK: {
    definite: true,
    meaning:
      'the awaited task needs resources that waiting tasks hold; raised by the Python module',
  },
  IDEMPOTENCY_CONFLICT: {
    definite: true,
    meaning: 'the idempotency key was already used for a different request',
  },
  GANG_TOO_LARGE: {
    definite: true,
    meaning: 'the current agents could never run all ranks of the gang at the same time',
  },
  TASK_ENDED: { definite: true, meaning: 'the task has already ended' },
  NOT_RUNNING: { definite: true, meaning: 'the task is not running' },
  NO_OUTPUT: {
    definite: true,
    meaning:
      "the task has no output yet, it has been deleted, or the file is not owned by the task's account",
  },
  NO_FILE: {
    definite: true,
    meaning: "the file does not exist, or the task's account may not read it",
  },
  // frameworks
  NO_FRAMEWORK: {
    definite: true,
    meaning: 'the framework does not exist or was torn down; a torn-down id cannot subscribe again',
  },
  NOT_SUBSCRIBED: {
    definite: true,
    meaning:
      'the stream id does not match the current subscription; subscribe again with the same framework id',
  },
  FAILED_OVER: {
    definite: true,
    meaning: 'another instance of the framework has subscribed with the same id',
  },
  NO_ROLE: {
    definite: true,
    meaning: 'the role does not exist: it has no settings and is not in use',
  },
  NO_REQUEST: { definite: true, meaning: 'no pending resource request has this id' },
  // agents
  NO_VOLUME: { definite: true, meaning: 'the volume does not exist' },
  VOLUME_EXISTS: {
    definite: true,
    meaning: 'a volume with this name already exists with a different size or agent',
  },
  VOLUME_IN_USE: { definite: true, meaning: 'the volume is needed by a waiting or running task' },
  VOLUME_EMPTY: { definite: true, meaning: 'the service would start without its data' },
  AGENT_HAS_VOLUMES: { definite: true, meaning: "the agent's volumes would be lost" },
  VOLUME_NOT_MOVED: { definite: true, meaning: 'the move of a volume has not succeeded' },
  NO_SPACE_FOR_VOLUME: { definite: true, meaning: 'no agent has enough free disk for the volume' },
  NO_EXECUTOR: { definite: true, meaning: 'the executor is not running on this agent' },
  NO_AGENT: { definite: true, meaning: 'the agent is unknown' },
  NO_CAPACITY: {
    definite: true,
    meaning: 'the new instances of a service could not replace the running ones, which are kept',
  },
  AGENT_GONE: {
    definite: true,
    meaning: 'the agent was marked as gone; its id cannot register until that expires',
  },
  NO_HOST: { definite: true, meaning: 'the host is not part of the cluster' },
  JOIN_TOKEN_REJECTED: {
    definite: true,
    meaning:
      'the join token is unknown, already used or expired; create a new one with "mesozoo host invite"',
  },
  WRONG_CLUSTER_KEY: {
    definite: true,
    meaning: "the server's key does not match the join token; no credentials were sent",
  },
  LAUNCH_FAILED: { definite: true, meaning: 'the process could not be started' },
  // disks
  DISK_FULL: {
    definite: false,
    meaning: 'no space left on the device; free some space and restart the process',
  },
  DISK_FAILED: {
    definite: false,
    meaning: 'a write or a sync failed, and the process has stopped; check the disk',
  },
  LOG_DAMAGED: { definite: false, meaning: 'a synced log record is corrupt or missing' },
  STATE_DIVERGED: {
    definite: false,
    meaning:
      "this coord's znode tree differs from the majority's; if it stops again, move its data directory away and restart it empty",
  },
  BAD_ZOOKEEPER_DATA: {
    definite: true,
    meaning: "ZooKeeper's files are damaged or incomplete, or have znodes that cannot be imported",
  },
  UPGRADE_FAILED: {
    definite: true,
    meaning: 'an upgrade has stopped; remove the cause and repeat it',
  },
  NOT_FINALIZED: {
    definite: true,
    meaning: 'the feature needs a newer cluster version; run "mesozoo upgrade finalize"',
    zookeeper: -8,
  },
  BAD_BACKUP: {
    definite: true,
    meaning:
      'the file is not a backup, is incomplete or damaged, or has another format or passphrase',
  },
  WRONG_DATA_DIRECTORY: {
    definite: true,
    meaning: 'the data directory belongs to another cluster or member, or is invalid',
  },
  DUPLICATE_IDENTITY: {
    definite: true,
    meaning: 'a host or server with the same identity is running, as after a disk was copied',
  },
  UNSUPPORTED_FORMAT: {
    definite: true,
    meaning: 'another release of mesozoo wrote the data, in a format that this one cannot read',
  },
  // startup
  PORT_TAKEN: { definite: true, meaning: 'the port is in use' },
  MISSING_PROGRAM: { definite: true, meaning: 'a required program is not installed' },
  BAD_ARGUMENT: { definite: true, meaning: 'a command line argument is invalid' },
} as const satisfies Record<string, ErrorKind>;

export type ErrorCode = keyof typeof errorCatalogue;

const FIELD_CHARACTERS_MAX = 200;

/** What a program may need beyond an error's code. */
export interface ErrorDetails {
  /** The path of the request's field whose value was refused, such as `resources.cpus`. */
  readonly field?: string | undefined;
  /** With UNAVAILABLE: the process that is not running, or the package that is not built yet. */
  readonly missing?: 'supervisor' | 'package' | undefined;
}

/** The wire format of an error: `{"error": {...}}`. */
export interface ErrorBody extends ErrorDetails {
  readonly code: ErrorCode;
  readonly message: string;
  readonly definite: boolean;
}

export class MesozooError extends Error {
  override readonly name: string = 'MesozooError';
  readonly code: ErrorCode;
  readonly field: ErrorDetails['field'];
  readonly missing: ErrorDetails['missing'];
  /** On an indefinite error of a request with a key: repeating it with this key is safe. */
  declare readonly idempotencyKey?: string | undefined;

  constructor(code: ErrorCode, message?: string, options?: { cause?: unknown } & ErrorDetails) {
    super(message ?? errorCatalogue[code].meaning, options);
    this.code = code;
    this.field = options?.field?.slice(0, FIELD_CHARACTERS_MAX);
    this.missing = options?.missing;
  }

  get definite(): boolean {
    return errorCatalogue[this.code].definite;
  }

  toBody(): ErrorBody {
    const { code, message, definite, field, missing } = this;
    return { code, message, definite, ...(field && { field }), ...(missing && { missing }) };
  }

  /** The body may come from a later release, or from a peer that is not trusted. */
  static fromBody(body: ErrorBody | null): MesozooError {
    const { code, message, field, missing } = body ?? {};
    const isKnown = typeof code === 'string' && Object.hasOwn(errorCatalogue, code);
    return new MesozooError(
      isKnown ? code : 'INTERNAL',
      typeof message === 'string' ? message : undefined,
      {
        field: typeof field === 'string' ? field : undefined,
        missing: missing === 'supervisor' || missing === 'package' ? missing : undefined,
      },
    );
  }
}

/** An error of a call that may have had its effect, whatever its code normally means. */
export class IndefiniteError extends MesozooError {
  override readonly idempotencyKey: string | undefined;

  constructor(
    code: ErrorCode,
    message?: string,
    options?: { cause?: unknown; idempotencyKey?: string | undefined } & ErrorDetails,
  ) {
    super(code, message, options);
    this.idempotencyKey = options?.idempotencyKey;
  }

  override get definite(): boolean {
    return false;
  }
}

/** The abort of a call that may have had its effect. It has the name of Node's own abort errors. */
export class AbortedError extends IndefiniteError {
  override readonly name = 'AbortError';

  constructor(reason: unknown, idempotencyKey?: string) {
    super('ABORTED', 'the call was aborted before its outcome was known', {
      cause: reason,
      idempotencyKey,
    });
  }
}

export function isTransient(error: unknown): boolean {
  return error instanceof MesozooError && 'transient' in errorCatalogue[error.code];
}

/** For `catch`: turns a MesozooError into undefined, and rethrows any other error. */
export function ignoreFailure(error: unknown): undefined {
  if (!(error instanceof MesozooError)) throw error;
}

/** Like `ignoreFailure`, but only for these codes. */
export function ignoreCodes(...codes: readonly ErrorCode[]): (error: unknown) => undefined {
  return (error) => {
    if (!(error instanceof MesozooError) || !codes.includes(error.code)) throw error;
  };
}

/** Returns the error with which a call fails after one of its attempts had an unknown outcome. */
export function toIndefinite(cause: unknown, idempotencyKey?: string): MesozooError {
  if (!(cause instanceof MesozooError))
    return new IndefiniteError('INTERNAL', String(cause), { cause, idempotencyKey });
  if (!cause.definite && idempotencyKey === undefined) return cause;
  const { code, message, field, missing } = cause;
  return new IndefiniteError(code, message, { cause, field, missing, idempotencyKey });
}

/** Returns an error with another message, which is as definite as its cause and has its key. */
export function rewordError(cause: MesozooError, message: string): MesozooError {
  const error = new MesozooError(cause.code, message, { cause });
  return cause.definite ? error : toIndefinite(error, cause.idempotencyKey);
}

/** A violated invariant, which is always a bug. The actor's host logs it and exits the process. */
export class InvariantError extends Error {
  override readonly name = 'InvariantError';
}

export function assert(condition: unknown, message: string): asserts condition {
  if (!condition) throw new InvariantError(message);
}
