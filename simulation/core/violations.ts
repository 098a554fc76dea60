/** Collects the invariant violations that the checkers report. */
import type { Trace } from './trace.ts';

export type CheckerName =
  | 'one-value-per-slot'
  | 'equal-trees'
  | 'consensus-rules'
  | 'ballot-fence'
  | 'coord-recovery'
  | 'isolation-noticed'
  | 'tree-model'
  | 'writes-match-log'
  | 'reads-match-tree'
  | 'reconfig'
  | 'session-order'
  /** No client trusts a session that any coord has expired. */
  | 'session-lease'
  | 'session-stays-ended'
  | 'session-kept-alive'
  /** A client is told that its session has ended only if it has. */
  | 'session-end-is-true'
  | 'reply-order'
  | 'linearizable-reads'
  | 'watch-before-reply'
  | 'watch-events'
  | 'fencing-token'
  | 'counter-and-queue'
  | 'no-overcommit'
  | 'one-final-state'
  | 'no-second-live-attempt'
  | 'one-living-agent'
  /** The promises about tasks, which docs/guarantees.md lists. */
  | 'task-command-durable'
  | 'task-reply-true'
  | 'task-created-once'
  | 'task-start-allowed'
  | 'attempt-outcome-true'
  | 'task-retries'
  /** A command starts no more often than its written attempts plus its recorded interruptions. */
  | 'runs-as-written'
  /** Two attempts of a task run at once only if somebody has limited or ended the first one's wait. */
  | 'no-unwritten-overlap'
  | 'requeue-bounded'
  | 'task-result-true'
  /** No attempt is launched after a master has received the success of the one before. */
  | 'success-is-final'
  /** A batch attempt that the master has given up gets SIGKILL, and no SIGTERM. */
  | 'superseded-without-grace'
  | 'no-end-missed'
  /** The segments in the tree give each call its latest state, and bring back no archived one. */
  | 'segments-keep-calls'
  | 'throttle-holds'
  /** A run's output follows from its steps and events, and no compensation overlaps its step. */
  | 'workflow-true'
  /** No record or sandbox is deleted while it is in use, or within the retention time after that. */
  | 'in-use-is-kept'
  | 'epoch-fencing'
  /** An agent starts, stops and reports only what is durable on its disk. */
  | 'agent-checkpoints'
  /** A registered agent answers kills, and keeps its presence current. */
  | 'agent-reports'
  /** An agent signals an attempt whose stop it has recorded, and kills it after the grace period. */
  | 'agent-stops'
  /** A master keeps asking an agent to register while it lacks a confirmation or a current report. */
  | 'registration-completes'
  | 'host-stays-listed'
  | 'problem-posted'
  | 'unprepared-host-known'
  /** An agent leaves a NATS server without a route to the leader before its tasks are unreachable. */
  | 'agent-finds-leader'
  /** A task request that a master retains, or that is repeated with a key, gets its outcome. */
  | 'publish-not-lost'
  /** No task request has two outcomes. */
  | 'publish-not-repeated'
  /**
   * A launch keeps its znode and its terminal state until the framework has acknowledged that
   * state.
   */
  | 'launch-retained'
  | 'statuses-in-order'
  /** A subscription ends only because another instance has subscribed, and is never rejected. */
  | 'no-spurious-failover'
  | 'mutual-exclusion'
  /** The tasks and the allocation of a role stay within its quota and those of its ancestors. */
  | 'role-within-quota'
  /** The `unique` and `atMost` constraints hold. */
  | 'anti-affinity'
  /** An agent under maintenance gets no new tasks and is empty after its deadline. */
  | 'drained-agent-idle'
  | 'per-agent-stops-last'
  /** No task waits for long while it fits on an agent. */
  | 'work-conserving'
  | 'guarantee-met'
  /** No backfilled task with a time limit delays a reservation. */
  | 'reservation-not-delayed'
  /** A task waits beside idle resources only for a true reason, which `explain` gives. */
  | 'waiting-explained'
  /** Beside revocable tasks, a task with a guarantee and an instance start as soon as without them. */
  | 'guarantee-not-delayed'
  | 'instance-not-delayed'
  | 'revocation-uses-no-retry'
  /** A revocable element gets cpus of its own before the later elements of its array. */
  | 'promoted-in-order'
  | 'operator-commands-durable'
  /** No planned change takes a service below `count - maxUnavailable` serving instances. */
  | 'service-availability'
  | 'service-surge'
  /** No task starts in the room of an instance that is between two of its tasks. */
  | 'instance-keeps-place'
  | 'batch-preempted-first'
  | 'one-preemption-at-a-time'
  | 'before-deploy-first'
  /** A missing instance waits only for the batch tasks that already run. */
  | 'instance-before-batch'
  /** An update stops a serving instance first only if its successor then fits. */
  | 'successor-has-room'
  /** An instance is signalled only after it has left discovery and its connections have ended. */
  | 'drained-before-signal'
  /** On agents that shut down, an instance is signalled only after those that depend on it. */
  | 'dependents-stop-first'
  /** An instance gets SIGKILL only at the end of its grace period. */
  | 'full-grace-period'
  /** Discovery lists no instance that was never ready, and drops none without a reason. */
  | 'discovery-accurate'
  /** Without faults, the processes and discovery become what the user has asked for. */
  | 'service-convergence'
  /** An instance starts without the data of its index only after its owner has accepted the loss. */
  | 'volume-data-kept'
  /** No process starts on a copy of a volume that lacks earlier writes, unless the owner accepts that. */
  | 'volume-copy-current'
  /** A deployment succeeds only if the volumes have the size that its version asks for. */
  | 'volume-size-applied'
  /** No two processes of a singleton, or of one volume and its copies, run at once. */
  | 'single-process'
  | 'liveness'
  /** An actor stopped with an exception that no fault explains, such as a failed assertion. */
  | 'actor-crash';

export interface Violation {
  readonly checker: CheckerName;
  readonly atMs: number;
  readonly text: string;
}

/** Further violations are dropped. */
const VIOLATIONS_MAX = 100;

export class Violations {
  readonly found: Violation[] = [];
  private readonly trace: Trace;
  private readonly nowMs: () => number;

  constructor(trace: Trace, nowMs: () => number) {
    this.trace = trace;
    this.nowMs = nowMs;
  }

  report(checker: CheckerName, text: string): void {
    if (this.found.length >= VIOLATIONS_MAX) return;
    this.found.push({ checker, atMs: this.nowMs(), text });
    this.trace.record('checker', 'VIOLATION', `${checker}: ${text}`);
  }

  get any(): boolean {
    return this.found.length > 0;
  }
}
