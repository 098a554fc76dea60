/**
 * Checks that an acknowledged operator command is committed by the time of its reply, stays
 * committed, and is followed by the final leader.
 */
import type { AgentReplies } from '#protocol/cluster/agent-api.ts';
import type { PolicyReplies, RoleReplies } from '#protocol/cluster/role-api.ts';
import type { Violations } from '../../core/violations.ts';
import type { SchedulingOracle } from '../../oracles/scheduling-oracle.ts';
import type { OperatorCommand } from '../../records/operator-records.ts';

/**
 * Called when a command is acknowledged, and at the end of the run for the last command on each
 * target.
 */
export function checkCommandCommitted(
  command: OperatorCommand,
  oracle: SchedulingOracle,
  violations: Violations,
): void {
  const [expected, found] = expectedAndActual(command, oracle);
  if (expected !== found)
    violations.report(
      'operator-commands-durable',
      `${command.name} ${JSON.stringify(command.request)} was acknowledged, but the znodes have ${found} instead of ${expected}`,
    );
}

function expectedAndActual({ name, request, reply }: OperatorCommand, oracle: SchedulingOracle) {
  const { role, agentId } = request as { role: string; agentId: string };
  switch (name) {
    case 'role.set':
      return [
        canonicalJson((reply as RoleReplies['set']).settings),
        canonicalJson(oracle.roles.get(role)),
      ];
    case 'role.remove':
      return [canonicalJson(undefined), canonicalJson(oracle.roles.get(role))];
    case 'policy.set':
      return [canonicalJson({ strict: false, ...request }), canonicalJson(oracle.policy)];
    case 'cluster.undrain':
      return ['in use', oracle.maintained.get(agentId)?.record.state ?? 'in use'];
    default:
      return [
        name === 'cluster.gone' ? 'gone' : 'draining',
        oracle.maintained.get(agentId)?.record.state ?? 'in use',
      ];
  }
}

/** The state that the final leader reports through its API. */
export interface LeaderState {
  readonly roles: RoleReplies['list'];
  readonly policy: PolicyReplies['get'];
  readonly agents: AgentReplies['agents'];
}

export function checkLeader(
  { roles, policy, agents }: LeaderState,
  oracle: SchedulingOracle,
  violations: Violations,
): void {
  const compare = (label: string, reported: unknown, written: unknown) => {
    if (canonicalJson(reported) !== canonicalJson(written))
      violations.report(
        'operator-commands-durable',
        `the leader reports ${label} ${canonicalJson(reported)}, but the znodes have ${canonicalJson(written)}`,
      );
  };
  const set = roles.roles.filter(({ isSet }) => isSet);
  compare(
    'the roles',
    Object.fromEntries(set.map(({ role, settings }) => [role, settings])),
    Object.fromEntries(oracle.roles),
  );
  compare('the policy', { policy: policy.policy, strict: policy.strict }, oracle.policy);
  compare(
    'agents under maintenance',
    agents.agents
      .filter(({ state, drain }) => state === 'gone' || drain !== undefined)
      .map(({ agentId }) => agentId)
      .sort(),
    [...oracle.maintained.keys()].sort(),
  );
}

/** JSON with sorted keys, for comparisons. */
function canonicalJson(value: unknown): string {
  return (
    JSON.stringify(value, (_, inner) =>
      inner !== null && typeof inner === 'object' && !Array.isArray(inner)
        ? Object.fromEntries(Object.entries(inner).sort(([a], [b]) => (a < b ? -1 : 1)))
        : inner,
    ) ?? 'nothing'
  );
}
