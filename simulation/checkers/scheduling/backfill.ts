/**
 * Checks the promises of backfill (docs/design/scheduling.md#reservations) against the processes
 * that really run:
 *
 * - the task with the oldest reservation starts no later than it was ever planned;
 * - a task waits while it fits only if `explain` names a reservation that it would delay, or a
 *   host that its owner's tasks avoid.
 *
 * The first promise assumes equal priorities and no guarantees. Later reservations have none,
 * because an earlier one may move to their agents.
 */
import type { ExplainReply } from '#protocol/tasks/task-views.ts';
import type { Violations } from '../../core/violations.ts';

export type Amounts = Readonly<Record<'cpus' | 'mem' | 'gpus', number>>;

export interface TaskShape {
  readonly taskId: string;
  /** The needs of one rank. Each rank runs on another agent. */
  readonly needs: Amounts;
  readonly ranks: number;
  /** Infinity if there is no time limit. */
  readonly limitMs: number;
}

/** All times are virtual times. */
export interface BackfillState {
  readonly nowMs: number;
  readonly waiting: readonly TaskShape[];
  /** The tasks that have had a revocable attempt since the last state. No agent lists those. */
  readonly borrowing: readonly string[];
  readonly agents: readonly {
    readonly hostname: string;
    readonly total: Amounts;
    readonly running: readonly { readonly needs: Amounts; readonly limitEndMs: number }[];
  }[];
  /** What the leading master has planned, oldest first. An unknown start is infinity. */
  readonly reservations: readonly {
    readonly holder: TaskShape;
    readonly startMs: number;
    readonly hostnames: readonly string[];
  }[];
}
type AgentState = BackfillState['agents'][number];

/** A time limit counts from the start of the process, and a plan from the allocation. */
const LATENCY_MS = 400;
/** A task that fits may be on its way to an agent, so one sample proves nothing. */
const SAMPLES_MIN = 3;
const NAMES = ['cpus', 'mem', 'gpus'] as const;

export class BackfillChecker {
  private readonly violations: Violations;
  /** The earliest planned start, by task id. */
  private readonly promisedMs = new Map<string, number>();
  /** Consecutive samples without a valid reason, by task id. */
  private readonly unexplained = new Map<string, number>();

  constructor(violations: Violations) {
    this.violations = violations;
  }

  /** Call while no master has a settled view of the cluster. */
  reset(): void {
    this.promisedMs.clear();
    this.unexplained.clear();
  }

  /**
   * A promotion takes the place of a later, equal request that has a reservation
   * (docs/design/scheduling.md#promotion). `later` are the tasks of the same name that were
   * submitted after the promoted one.
   */
  onPromoted(promoted: TaskShape, later: readonly TaskShape[]): void {
    for (const { taskId, limitMs, needs } of later)
      if (limitMs === promoted.limitMs && fitsBeside(needs, [], promoted))
        this.promisedMs.delete(taskId);
  }

  checkReservations({ nowMs, waiting, borrowing, reservations: [oldest] }: BackfillState): void {
    // A task that has started on lent cpus may wait again, under a new promise.
    for (const taskId of borrowing) this.promisedMs.delete(taskId);
    if (oldest !== undefined) {
      const { taskId } = oldest.holder;
      const earlierMs = this.promisedMs.get(taskId) ?? oldest.startMs;
      this.promisedMs.set(taskId, Math.min(earlierMs, oldest.startMs));
    }
    for (const { taskId } of waiting) {
      const promisedMs = this.promisedMs.get(taskId) ?? nowMs;
      if (nowMs > promisedMs + 2 * LATENCY_MS)
        this.violations.report(
          'reservation-not-delayed',
          `${taskId} still waits, although its reservation was to start at ${Math.round(promisedMs)} ms`,
        );
    }
  }

  /** Returns the waiting tasks that fit on idle resources. Pass each to `checkExplanation`. */
  listFitting(state: BackfillState): readonly TaskShape[] {
    const fitting = state.waiting.filter((task) => listRoomy(state, task).length >= task.ranks);
    for (const taskId of this.unexplained.keys())
      if (!fitting.some((task) => task.taskId === taskId)) this.unexplained.delete(taskId);
    return fitting;
  }

  checkExplanation(state: BackfillState, task: TaskShape, reply: ExplainReply): void {
    const isExplained = (agent: AgentState) => {
      const lack =
        reply.agents?.find(({ hostname }) => hostname === agent.hostname)?.lacks[0] ?? '';
      // Tasks that reach their time limits in a row make their host suspect
      // (docs/design/scheduling.md#comparing-hosts).
      if (lack.endsWith('have failed there in a row')) return true;
      return lack.startsWith('held for') && wouldDelay(state, task, agent);
    };
    const usable = listRoomy(state, task).filter((agent) => !isExplained(agent));
    const count = usable.length < task.ranks ? 0 : (this.unexplained.get(task.taskId) ?? 0) + 1;
    this.unexplained.set(task.taskId, count);
    if (count === SAMPLES_MIN)
      this.violations.report(
        'waiting-explained',
        `${task.taskId} waits although it could run on ${usable.map(({ hostname }) => hostname).join(', ')}; explain says: ${reply.summary}`,
      );
  }
}

function listRoomy({ agents }: BackfillState, task: TaskShape): readonly AgentState[] {
  return agents.filter(({ total, running }) => fitsBeside(total, running, task));
}

/** Whether the task would still run when a reservation needs its resources on the agent. */
function wouldDelay(state: BackfillState, task: TaskShape, agent: AgentState): boolean {
  const holders: TaskShape[] = [];
  for (const { holder, startMs, hostnames } of state.reservations) {
    if (holder.taskId === task.taskId) break;
    if (!hostnames.includes(agent.hostname)) continue;
    holders.push(holder);
    const isUnknown = startMs === Number.POSITIVE_INFINITY;
    if (state.nowMs + task.limitMs < startMs - LATENCY_MS) continue;
    // In doubt, a task counts as still running then, which only makes the check more lenient.
    const remaining = agent.running.filter(
      ({ limitEndMs }) => isUnknown || limitEndMs > startMs - LATENCY_MS,
    );
    if (!fitsBeside(agent.total, [...remaining, ...holders], task)) return true;
  }
  return false;
}

function fitsBeside(
  total: Amounts,
  others: readonly { readonly needs: Amounts }[],
  { needs }: TaskShape,
): boolean {
  const sum = (name: keyof Amounts) => others.reduce((all, one) => all + one.needs[name], 0);
  return NAMES.every((name) => needs[name] === 0 || sum(name) + needs[name] <= total[name]);
}
