/**
 * Decides how long each launch waits for its disconnected agent
 * (docs/design/tasks.md#unreachable-agents).
 */
import { getAgentName } from '#protocol/agents/agent-ids.ts';
import type { Problem } from '#protocol/cluster/problems.ts';
import { formatList } from '#protocol/core/format.ts';
import type { CallReplies } from '#protocol/frameworks/framework-api.ts';
import { formatTaskNumber } from '#protocol/tasks/text/task-label.ts';
import type { Clock } from '../../ports/actor.ts';
import type { MasterTiming } from '../config/options.ts';
import { type Agent, isConnected, isOverdue } from '../model/agent.ts';
import type { Launch } from '../model/launch.ts';
import type { Ledger } from '../scheduling/ledger/ledger.ts';
import type { AgentRegistry } from '../state/agent-registry.ts';
import type { HostList } from '../state/host-list.ts';

export interface UnreachableWaitDeps {
  readonly clock: Clock;
  readonly timing: MasterTiming;
  readonly ledger: Ledger;
}

interface Wait {
  /** Counted from the agent's `disconnectedAtMs`. Infinite if no timer may end the wait. */
  readonly durationMs: number;
  /** It lasts at least until the agent is overdue, which a mass failure postpones. */
  readonly includesRemovalTimeout: boolean;
}

const REMOVAL_TIMEOUT_ONLY: Wait = { durationMs: 0, includesRemovalTimeout: true };
const UNLIMITED: Wait = { durationMs: Number.POSITIVE_INFINITY, includesRemovalTimeout: true };
/** A problem names this many tasks of one agent. */
const TASKS_NAMED_MAX = 20;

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
  if (task.isReplaceable) return REMOVAL_TIMEOUT_ONLY;
  // Nobody has written that the task may run twice. Even an agent that has announced its stop may
  // not have got to the task, or may hold its result.
  if (timing.batchUnreachableTimeoutMs === undefined && !task.isRepeatable) return UNLIMITED;
  // A stopping agent kills its tasks, unless it restarts, which has a timeout of its own.
  if (isStopping || isRestarting) return REMOVAL_TIMEOUT_ONLY;
  const durationMs = timing.batchUnreachableTimeoutMs ?? timing.repeatableUnreachableTimeoutMs;
  return { durationMs, includesRemovalTimeout: true };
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

/** Returns the monotonic time at which the last wait for the agent ends, or infinity. */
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
  const remedy = `reconnect the agent; to end the wait now, kill or requeue the task, or run "mesozoo agent gone ${agent.id}" if the agent will never return`;
  if (!Number.isFinite(endMs))
    return {
      summary: `agent ${agent.id} is unreachable; the attempt may still run, so the task waits until the agent returns`,
      waitingFor: 'agent',
      remedy,
    };
  const leftMs = Math.max(0, endMs - clock.monotonicMs());
  const total = Math.round((endMs - agent.disconnectedAtMs) / 1000);
  const note = agent.chart.context.isInMassFailure
    ? ', perhaps later because many agents are unreachable'
    : '';
  return {
    summary: `agent ${agent.id} is unreachable; the attempt may still run, and is lost when its wait of ${total} s ends, in ${Math.ceil(leftMs / 1000)} s${note}`,
    waitingFor: 'agent',
    waitEndsAtMs: Math.round(clock.wallMs() + leftMs),
    remedy,
  };
}

/** Names the tasks whose wait no timer ends, in one problem for each agent. */
export function* listUnlimitedWaits(
  deps: UnreachableWaitDeps & { readonly agents: AgentRegistry; readonly hosts: HostList },
): Generator<Problem> {
  for (const agent of deps.agents.all()) {
    if (isConnected(agent)) continue;
    const waiting = agent.attempts
      .values()
      .filter(({ chart }) => chart.value === 'unreachable')
      .filter((launch) => chooseWait(deps, agent, launch) === UNLIMITED)
      .map((launch) => formatTaskNumber(launch.framework.launchOwner.findBatchTask!(launch)!));
    // Several ranks of a gang can be on one agent.
    const numbers = [...new Set(waiting)].sort(compareTaskNumbers);
    if (numbers.length === 0) continue;
    // A new leader does not know the hostname of an agent that was started by hand.
    const host = deps.hosts.findAgent(agent.id)?.host ?? getAgentName(agent.id);
    yield describeWaits(agent, host, numbers);
  }
}

/** `3_2` comes before `3_10`, and that before `12`. */
function compareTaskNumbers(a: string, b: string): number {
  const [numberA, indexA = 0] = a.split('_').map(Number);
  const [numberB, indexB = 0] = b.split('_').map(Number);
  return numberA! - numberB! || indexA - indexB;
}

function describeWaits({ id }: Agent, host: string, numbers: readonly string[]): Problem {
  const named = numbers.slice(0, TASKS_NAMED_MAX);
  const list = formatList(numbers, TASKS_NAMED_MAX);
  const subject = numbers.length === 1 ? `task ${list} waits` : `tasks ${list} wait`;
  return {
    code: 'TASK_UNREACHABLE',
    severity: 'degraded',
    object: `host/${host}`,
    tasks: named,
    agentId: id,
    message: `${subject} for the unreachable host ${host}, and may still run there`,
    remedy: `bring the host back; or, once nothing runs there, use "mesozoo requeue ${named.join(' ')}" or "mesozoo kill"; if it will never return, an operator can run "mesozoo agent gone ${id}"`,
  };
}
