/** Checks that a drain leaves a per-agent instance on its agent while batch tasks run there. */
import type { Instance } from '#actors/framework/services/model/records.ts';
import { PER_AGENT } from '#protocol/services/service-spec.ts';
import type { Violations } from '../../core/violations.ts';
import type { AgentNode } from '../../nodes/agent.ts';
import type { ServiceOracle } from '../../oracles/service-oracle.ts';

/** Called for each write of an instance's record. */
export function checkDrainOrder(
  { id, service, chart, location, stopReason, sinceMs }: Instance,
  oracle: ServiceOracle,
  agents: readonly AgentNode[],
  violations: Violations,
): void {
  if (chart.value !== 'draining' || stopReason?.cause !== 'drain') return;
  const { count, deployments } = oracle.getService(service)!;
  const last = deployments.at(-1)!;
  // A deployment may retire the instance for a reason of its own.
  if (count !== PER_AGENT || last.chart.value !== 'succeeded' || last.sinceMs > sinceMs) return;
  const agent = agents.find(({ process }) => process.actor?.agentId === location?.agentId);
  const running = agent?.taskProcesses.running() ?? [];
  const hasSuccessor =
    running.filter(({ spec }) => spec.env.MESOZOO_SERVICE === service).length > 1;
  const task = running.find((one) => !one.spec.env.MESOZOO_SERVICE && oracle.isOnlyAttempt(one));
  if (task !== undefined && !hasSuccessor)
    violations.report('per-agent-stops-last', `${id} is retired while ${task.sandbox} runs`);
}
