/** Judges a request by the last known resources of agents whose hosts are down. */
import { getListedNodeName } from '#protocol/agents/host-names.ts';
import { canRunAs } from '#protocol/auth/accounts.ts';
import { resolveDefaults } from '#protocol/resources/defaults.ts';
import { countFitting, toQuantities } from '#protocol/resources/quantities.ts';
import type { ExplainReply } from '#protocol/tasks/task-views.ts';
import type { OpenAgent } from '../ledger/allocation.ts';
import { Constraints } from './constraints.ts';
import { SINGLE_RANK } from './gang.ts';
import type { PendingRequest } from './request.ts';

const HOSTS_LISTED = 5;

/**
 * Returns undefined unless the request needs some of the `absent` agents, and would fit with them.
 * `countPossible` returns how many of its ranks the open agents could run.
 */
export function explainAbsentAgents(
  request: PendingRequest,
  absent: readonly (OpenAgent & { readonly host: string })[],
  countPossible: () => number,
): Pick<ExplainReply, 'summary' | 'waitingFor' | 'remedy' | 'downNodes'> | undefined {
  const { ranks } = request.gang ?? SINGLE_RANK;
  // An agent confirms the directory when it returns.
  const rules = new Constraints(
    request.constraints.filter(({ requirement }) => requirement !== 'directory'),
  );
  const countRanks = (agent: OpenAgent) => countRanksIfEmpty(request, rules, agent);
  const suitable = absent.filter((agent) => countRanks(agent) > 0);
  if (suitable.length === 0) return undefined;
  const missing = ranks - countPossible();
  if (missing <= 0 || missing > suitable.reduce((sum, agent) => sum + countRanks(agent), 0))
    return undefined;
  const listed = suitable.slice(0, HOSTS_LISTED);
  const hosts = [...new Set(listed.map(({ host }) => host))].join(', ');
  return {
    summary: `it waits for a host that is down (${hosts}${listed.length < suitable.length ? ', …' : ''})`,
    waitingFor: 'agents',
    remedy: 'start that host, and undrain it if it is drained; see "mesozoo host ls"',
    downNodes: listed.map(({ hostname, attributes }) =>
      getListedNodeName(hostname, attributes.nodeName),
    ),
  };
}

export function countRanksIfEmpty(request: PendingRequest, rules: Constraints, agent: OpenAgent) {
  if (!canRunAs(agent.account, request.account) || !rules.allow(agent)) return 0;
  const capacity = toQuantities({ ...agent.total, gpus: rules.countGpus(agent, agent.total) });
  const rank = toQuantities(resolveDefaults(agent.total, request));
  return Math.min((request.gang ?? SINGLE_RANK).perAgent, countFitting(capacity, rank));
}
