/**
 * Checks each launch at the slot that commits it: its role and the role's ancestors stay within
 * their quota, its `unique` and `atMost` constraints hold, and its agent is not under maintenance,
 * unless its time limit ends before the drain's deadline. It has a limit if its role demands one.
 */
import { DEFAULT_ROLE } from '#protocol/resources/role-names.ts';
import type { Violations } from '../../core/violations.ts';
import { TASKS } from '../../oracles/launch-changes.ts';
import type { LiveLaunch, SchedulingOracle } from '../../oracles/scheduling-oracle.ts';
import { type AgentViews, countColocated } from './agent-views.ts';
import { findExceededLimit } from './role-quota.ts';

/** An external framework may accept an offer in the same turn in which the agent is drained. */
const SAME_TURN_MS = 500;

export function checkLaunch(
  { frameworkId, attemptId, node }: LiveLaunch,
  oracle: SchedulingOracle,
  agentViews: AgentViews,
  nowMs: number,
  violations: Violations,
): void {
  const maintained = oracle.maintained.get(node.agentId);
  const graceMs = frameworkId === TASKS ? 0 : SAME_TURN_MS;
  const limitMs = (node.info.max_completion_time?.nanoseconds ?? Infinity) / 1e6;
  const untilMs = maintained?.record.state === 'draining' ? (maintained.record.untilMs ?? 0) : 0;
  const endsInTime = frameworkId === TASKS && node.stagedAtMs + limitMs <= untilMs;
  if (maintained !== undefined && !endsInTime && nowMs - maintained.sinceMs >= graceMs)
    violations.report(
      'drained-agent-idle',
      `${attemptId} is launched on ${node.agentId}, which has been ${maintained.record.state} since ${maintained.sinceMs} ms`,
    );
  // An external framework may still accept an offer that was made before the quota was lowered.
  if (frameworkId !== TASKS) return;
  const { resources, role = DEFAULT_ROLE } = node;
  const exceeded = findExceededLimit(oracle, role, { resources, isHeld: true });
  if (exceeded !== undefined)
    violations.report('role-within-quota', `${attemptId} is launched, and ${exceeded}`);
  const request = oracle.getRequest(attemptId);
  if (request !== undefined && oracle.timeLimited.has(request) && limitMs === Infinity)
    violations.report(
      'role-within-quota',
      `${attemptId} is launched without the time limit of ${role}`,
    );
  const agent = agentViews.get(node.agentId);
  if (request === undefined || agent === undefined) return;
  for (const constraint of request.constraints) {
    const { count, limit } = countColocated(oracle, agentViews, request.name, constraint, agent);
    if (count > limit)
      violations.report(
        'anti-affinity',
        `${attemptId} is launched on ${agent.hostname}: ${count} tasks named ${request.name} share its ${constraint.attribute}, but the limit is ${limit}`,
      );
  }
}
