/** Decides how long each launch waits for its disconnected agent (decision 120). */
import type { CallReplies } from '#protocol/frameworks/framework-api.ts';
import type { Clock } from '../../ports/actor.ts';
import type { MasterTiming } from '../config/options.ts';
import { type Agent, isOverdue } from '../model/agent.ts';
import type { Launch } from '../model/launch.ts';
import type { Ledger } from '../scheduling/ledger/ledger.ts';

export interface UnreachableWaitDeps {
  readonly clock: Clock;
  readonly timing: MasterTiming;
  readonly ledger: Ledger;
}

interface Wait {
  /** Counted from the agent's `disconnectedAtMs`. */
  readonly durationMs: number;
  /** It lasts at least until the agent is overdue, which a mass failure postpones. */
  readonly includesRemovalTimeout: boolean;
}

const REMOVAL_TIMEOUT_ONLY: Wait = { durationMs: 0, includesRemovalTimeout: true };

function chooseWait({ timing, ledger }: UnreachableWaitDeps, agent: Agent, launch: Launch): Wait {
  const task = launch.framework.launchOwner.findBatchTask?.(launch);
  if (task === undefined) return REMOVAL_TIMEOUT_ONLY;
  if (launch.isGivenUp) return { durationMs: 0, includesRemovalTimeout: false };
  if (task.isBeingKilled) return REMOVAL_TIMEOUT_ONLY;
  const { isStopping, isRestarting } = agent.chart.context;
  const seconds = task.unreachableSeconds ?? ledger.roles.find(launch.role)?.unreachableSeconds;
  if (seconds !== undefined)
    return {
      durationMs: seconds * 1000,
      // Neither an agent's upgrade nor a master's failover may cost a task with a short wait.
      includesRemovalTimeout: isRestarting || agent.chart.state === 'awaited',
    };
  // A stopping agent kills its tasks, unless it restarts, which has a timeout of its own.
  if (isStopping || isRestarting || task.isReplaceable) return REMOVAL_TIMEOUT_ONLY;
  return { durationMs: timing.batchUnreachableTimeoutMs, includesRemovalTimeout: true };
}

/** Returns the launches whose wait has ended at the monotonic time `nowMs`. */
export function listExpired(deps: UnreachableWaitDeps, agent: Agent, nowMs: number): Launch[] {
  return [...agent.attempts.values()].filter((launch) => {
    const { durationMs, includesRemovalTimeout } = chooseWait(deps, agent, launch);
    if (includesRemovalTimeout && !isOverdue(agent)) return false;
    return durationMs === 0 || nowMs >= agent.disconnectedAtMs + durationMs;
  });
}

/** Returns the monotonic time at which the wait ends, unless a mass failure postpones it. */
function getWaitEndMs(deps: UnreachableWaitDeps, agent: Agent, launch: Launch): number {
  const { durationMs, includesRemovalTimeout } = chooseWait(deps, agent, launch);
  const endMs = agent.disconnectedAtMs + durationMs;
  return includesRemovalTimeout ? Math.max(endMs, agent.removeAtMs) : endMs;
}

/** Returns the monotonic time at which the last wait for the agent ends. */
export function getLastWaitEndMs(deps: UnreachableWaitDeps, agent: Agent): number {
  return agent.attempts
    .values()
    .reduce((lastMs, one) => Math.max(lastMs, getWaitEndMs(deps, agent, one)), agent.removeAtMs);
}

export function explainWait(
  deps: UnreachableWaitDeps,
  agent: Agent,
  launch: Launch,
): CallReplies['EXPLAIN'] {
  const { clock } = deps;
  const endMs = getWaitEndMs(deps, agent, launch);
  const leftMs = Math.max(0, endMs - clock.monotonicMs());
  const total = Math.round((endMs - agent.disconnectedAtMs) / 1000);
  const note = agent.chart.context.isInMassFailure
    ? ', perhaps later because many agents are unreachable'
    : '';
  return {
    summary: `agent ${agent.id} is unreachable; the attempt may still run, and is lost when its wait of ${total} s ends, in ${Math.ceil(leftMs / 1000)} s${note}`,
    waitingFor: 'agent',
    waitEndsAtMs: Math.round(clock.wallMs() + leftMs),
    remedy: `reconnect the agent; to end the wait now, kill or requeue the task, or run "mesozoo agent gone ${agent.id}" if the agent will never return`,
  };
}
