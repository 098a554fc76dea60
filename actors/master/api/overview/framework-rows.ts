/**
 * Summary rows of frameworks. They are visible to every user, so they show owners and allocations
 * but not what the tasks run.
 */
import type { z } from 'zod';
import type {
  FrameworkDetails,
  FrameworkRow,
  OverviewReplies,
  overviewRequests,
} from '#protocol/cluster/overview-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { FrameworkId } from '#protocol/core/ids.ts';
import { add, tally, toAmounts, toQuantities } from '#protocol/resources/quantities.ts';
import type { Kernel } from '../../kernel/kernel.ts';
import type { Framework } from '../../model/framework.ts';
import { getLaunchTaskId } from '../../relay/stats.ts';

type Deps = Pick<Kernel, 'frameworks' | 'ledger' | 'allocator' | 'clock'>;

/** Names and role lists are truncated, so that a page of rows fits into a message. */
const NAME_CHARACTERS = 200;
const ROLES_MAX = 8;

/** Throws NO_FRAMEWORK. */
export function listFrameworks(
  deps: Deps,
  { frameworkId, after = '', limit }: z.output<typeof overviewRequests.frameworks>,
): OverviewReplies['frameworks'] {
  if (frameworkId !== undefined) {
    const framework = deps.frameworks.get(frameworkId as FrameworkId);
    if (framework === undefined)
      throw new MesozooError('NO_FRAMEWORK', `framework "${frameworkId}" does not exist`);
    return {
      frameworks: [buildFrameworkRow(deps, framework)],
      more: false,
      details: buildDetails(deps, framework, limit),
    };
  }
  const found = [...deps.frameworks.all()]
    .filter(({ id }) => id > after)
    .sort((a, b) => (a.id < b.id ? -1 : 1));
  return {
    frameworks: found.slice(0, limit).map((framework) => buildFrameworkRow(deps, framework)),
    more: found.length > limit,
  };
}

export function buildFrameworkRow({ ledger, allocator }: Deps, framework: Framework): FrameworkRow {
  const { id, info, isBundled, subscribedAtMs, launches, endedLaunches } = framework;
  return {
    frameworkId: id,
    name: info.name.slice(0, NAME_CHARACTERS),
    owner: framework.owner,
    state: framework.lifecycle.state(),
    isBundled,
    subscribedAtMs,
    roles: framework.roles.slice(0, ROLES_MAX),
    tasks: launches.size - endedLaunches,
    requests: allocator.pending.countOf(id),
    offers: framework.offers.size,
    allocated: toAmounts(toQuantities(ledger.sumByFramework(id))),
  };
}

function buildDetails({ clock }: Deps, framework: Framework, limit: number): FrameworkDetails {
  const offers = framework.offers.values().map(({ id, agentId, role, allocations, madeAtMs }) => {
    const sum = tally();
    for (const { quantities } of allocations) add(sum, quantities);
    const sinceMs = Math.round(clock.wallMs() - clock.monotonicMs() + madeAtMs);
    return { offerId: id, agentId, role, resources: toAmounts(sum), sinceMs };
  });
  const tasks = framework.launches
    .values()
    .filter(({ chart }) => chart.isActive)
    .map((launch) => ({
      taskId: getLaunchTaskId(launch),
      attemptId: launch.attemptId,
      state: launch.chart.state!,
      agentId: launch.agentId,
      role: launch.role,
      sinceMs: launch.stagedAtMs,
      name: launch.info.name.slice(0, NAME_CHARACTERS),
      resources: toAmounts(toQuantities(launch.resources)),
    }));
  return { offers: [...offers.take(limit)], tasks: [...tasks.take(limit)] };
}
