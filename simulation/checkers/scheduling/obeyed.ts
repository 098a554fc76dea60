/**
 * What an operator was told was done is in the tree by then and stays there, and whoever leads in the end goes by it.
 */
import type { AgentReplies } from '../../../protocol/cluster/agent-api.ts';
import type { PolicyReplies, RoleReplies } from '../../../protocol/cluster/role-api.ts';
import type { Violations } from '../../violations.ts';
import type { OperatorOrder } from '../../workload/operator-records.ts';
import type { SchedulingTree } from './tree.ts';

/** Call when it was answered, and in the end for the last one of each matter. */
export function checkObeyed(
  order: OperatorOrder,
  tree: SchedulingTree,
  violations: Violations,
): void {
  const [expected, found] = compared(order, tree);
  if (expected !== found)
    violations.report(
      'operators-obeyed',
      `${order.name} ${JSON.stringify(order.request)} was done, and the tree says ${found}, not ${expected}`,
    );
}

function compared({ name, request, answer }: OperatorOrder, tree: SchedulingTree) {
  const { role, agentId } = request as { role: string; agentId: string };
  switch (name) {
    case 'role.set':
      return [sorted((answer as RoleReplies['set']).settings), sorted(tree.roles.get(role))];
    case 'role.remove':
      return [sorted(undefined), sorted(tree.roles.get(role))];
    case 'policy.set':
      return [sorted({ strict: false, ...request }), sorted(tree.policy)];
    case 'cluster.undrain':
      return ['in use', tree.maintained.get(agentId)?.record.state ?? 'in use'];
    default:
      return [
        name === 'cluster.gone' ? 'gone' : 'draining',
        tree.maintained.get(agentId)?.record.state ?? 'in use',
      ];
  }
}

/** What the leader of the end says of itself. */
export interface LeadersWord {
  readonly roles: RoleReplies['list'];
  readonly policy: PolicyReplies['get'];
  readonly agents: AgentReplies['agents'];
}

export function checkLeader(
  { roles, policy, agents }: LeadersWord,
  tree: SchedulingTree,
  violations: Violations,
): void {
  const differs = (what: string, said: unknown, written: unknown) => {
    if (sorted(said) !== sorted(written))
      violations.report(
        'operators-obeyed',
        `the leader goes by ${what} ${sorted(said)}, and the tree says ${sorted(written)}`,
      );
  };
  const set = roles.roles.filter(({ isSet }) => isSet);
  differs(
    'the roles',
    Object.fromEntries(set.map(({ role, settings }) => [role, settings])),
    Object.fromEntries(tree.roles),
  );
  differs('the policy', { policy: policy.policy, strict: policy.strict }, tree.policy);
  differs(
    'agents out of use',
    agents.agents
      .filter(({ state, drain }) => state === 'gone' || drain !== undefined)
      .map(({ agentId }) => agentId)
      .sort(),
    [...tree.maintained.keys()].sort(),
  );
}

/** As text, whatever the order of the fields. */
function sorted(value: unknown): string {
  return (
    JSON.stringify(value, (_, inner) =>
      inner !== null && typeof inner === 'object' && !Array.isArray(inner)
        ? Object.fromEntries(Object.entries(inner).sort(([a], [b]) => (a < b ? -1 : 1)))
        : inner,
    ) ?? 'nothing'
  );
}
