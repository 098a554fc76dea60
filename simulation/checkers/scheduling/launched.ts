/**
 * Of each launch, at the slot that decides it: its role and those above stay within their bounds, it does not come near to
 * others of its name that want to be apart, and no agent gets anything that an operator has taken out of use.
 */
import { DEFAULT_ROLE } from '../../../protocol/resources/role-names.ts';
import type { Violations } from '../../violations.ts';
import { neighbours, type Places } from './places.ts';
import { passedBound } from './roles.ts';
import { type LiveLaunch, type SchedulingTree, TASKS } from './tree.ts';

/** A framework elsewhere may have accepted its offer in the very turn in which the agent was drained. */
const SAME_TURN_MS = 500;

export function checkLaunched(
  { frameworkId, attemptId, node }: LiveLaunch,
  tree: SchedulingTree,
  places: Places,
  nowMs: number,
  violations: Violations,
): void {
  const maintained = tree.maintained.get(node.agentId);
  const patienceMs = frameworkId === TASKS ? 0 : SAME_TURN_MS;
  if (maintained !== undefined && nowMs - maintained.sinceMs >= patienceMs)
    violations.report(
      'drained-agent-idle',
      `${attemptId} is launched on ${node.agentId}, which is ${maintained.record.state} since ${maintained.sinceMs} ms`,
    );
  // What was offered when a bound was lowered may still be accepted.
  if (frameworkId !== TASKS) return;
  const { resources, role = DEFAULT_ROLE } = node;
  const passed = passedBound(tree, role, { resources, isHeld: true });
  if (passed !== undefined)
    violations.report('role-within-bounds', `${attemptId} is launched, and ${passed}`);
  const request = tree.requestOf(attemptId);
  const place = places.get(node.agentId);
  if (request === undefined || place === undefined) return;
  for (const constraint of request.constraints) {
    const { count, most } = neighbours(tree, places, request.name, constraint, place);
    if (count > most)
      violations.report(
        'kept-apart',
        `${attemptId} is launched on ${place.hostname}: ${count} of ${request.name} with the same ${constraint.attribute}, and ${most} may be`,
      );
  }
}
