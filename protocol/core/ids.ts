/** Branded identifier types, so that the compiler rejects mixing up values of different meaning. */

declare const brand: unique symbol;
type Brand<Base, Name extends string> = Base & { readonly [brand]: Name };

/** Number of a coord in the quorum, 1..255, as ZooKeeper's `myid`. */
export type MemberId = Brand<number, 'MemberId'>;
/** Position in the replicated log; the first entry has slot 1, 0 means "nothing yet". */
export type Slot = Brand<number, 'Slot'>;
/** The number of a znode operation. It increases by one per operation and is 0 before the first. */
export type Zxid = Brand<number, 'Zxid'>;
/** `counter * 256 + memberId`: greater than every ballot with a smaller counter, unique to its member; 0 is none. */
export type Ballot = Brand<number, 'Ballot'>;
/** The id of a client session: 16 hexadecimal digits. */
export type SessionId = Brand<string, 'SessionId'>;
/**
 * Increases each time a session attaches to a member. Operations of an older incarnation are
 * ignored.
 */
export type SessionIncarnation = Brand<number, 'SessionIncarnation'>;
/**
 * Identifies a member's disk. A wiped disk gets a new id and may not vote until it is readmitted.
 */
export type DiskId = Brand<string, 'DiskId'>;
export type MasterId = Brand<string, 'MasterId'>;
export type AgentId = Brand<string, 'AgentId'>;
export type FrameworkId = Brand<string, 'FrameworkId'>;
export type TaskId = Brand<string, 'TaskId'>;
/** A framework's resource request: `<framework>/<id>`, or the plain id for a bundled framework. */
export type RequestId = Brand<string, 'RequestId'>;
/**
 * One attempt of a task: `<taskId>.<submission>.<number>`. The submission distinguishes two uses of
 * one idempotency key.
 */
export type AttemptId = Brand<string, 'AttemptId'>;
/**
 * The fencing token of a leading master: the czxid of its election znode, which is greater for
 * every later leader.
 */
export type Epoch = Brand<number, 'Epoch'>;

/** Returns the first part of an attempt id, which for the bundled framework is the task id. */
export function getTaskId(attemptId: AttemptId): TaskId {
  return attemptId.slice(0, attemptId.indexOf('.')) as TaskId;
}

const BALLOT_MEMBERS = 256;

export function makeBallot(counter: number, member: MemberId): Ballot {
  return (counter * BALLOT_MEMBERS + member) as Ballot;
}

export function ballotCounter(ballot: Ballot): number {
  return Math.floor(ballot / BALLOT_MEMBERS);
}

export function ballotMember(ballot: Ballot): MemberId {
  return (ballot % BALLOT_MEMBERS) as MemberId;
}

export const NO_BALLOT = 0 as Ballot;
export const NO_SLOT = 0 as Slot;

/**
 * Returns an agent's display name: its id without the random suffix. Successive agents on one host
 * share it.
 */
export function getAgentName(agentId: string): string {
  return /^(.+)-(?:M[0-9a-f]{8}|[0-9a-f]{16})-S\d{1,4}$/.exec(agentId)?.[1] ?? agentId;
}
