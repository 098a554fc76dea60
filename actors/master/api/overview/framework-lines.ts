/** Frameworks as everybody may see them: whose they are, what they hold and since when. Nothing of what they run. */
import type { z } from 'zod';
import type {
  FrameworkDetails,
  FrameworkLine,
  OverviewReplies,
  overviewRequests,
} from '../../../../protocol/cluster/overview-api.ts';
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { FrameworkId } from '../../../../protocol/core/ids.ts';
import { add, amountsOf, quantitiesOf, tally } from '../../../../protocol/resources/quantities.ts';
import type { Framework } from '../../frameworks/framework.ts';
import type { Kernel } from '../../leadership/kernel.ts';
import { taskIdOf } from '../relay/stats.ts';

type Deps = Pick<Kernel, 'frameworks' | 'ledger' | 'clock'>;

/** Names and lists that a framework has chosen are cut, so that a page of them fits a message. */
const NAME_CHARACTERS = 200;
const ROLES_TOLD = 8;

/** Throws NO_FRAMEWORK. */
export function listFrameworks(
  deps: Deps,
  { frameworkId, after = '', limit }: z.output<typeof overviewRequests.frameworks>,
): OverviewReplies['frameworks'] {
  if (frameworkId !== undefined) {
    const one = deps.frameworks.get(frameworkId as FrameworkId);
    if (one === undefined)
      throw new MesozooError('NO_FRAMEWORK', `there is no framework "${frameworkId}"`);
    return { frameworks: [lineOf(deps, one)], more: false, details: detailsOf(deps, one, limit) };
  }
  const found = [...deps.frameworks.all()]
    .filter(({ id }) => id > after)
    .sort((a, b) => (a.id < b.id ? -1 : 1));
  return {
    frameworks: found.slice(0, limit).map((framework) => lineOf(deps, framework)),
    more: found.length > limit,
  };
}

export function lineOf({ ledger }: Deps, framework: Framework): FrameworkLine {
  const { id, info, isBundled, subscribedAtMs, launches, endedLaunches } = framework;
  return {
    frameworkId: id,
    name: info.name.slice(0, NAME_CHARACTERS),
    owner: framework.owner,
    state: framework.lifecycle.state(),
    isBundled,
    subscribedAtMs,
    roles: framework.roles.slice(0, ROLES_TOLD),
    tasks: launches.size - endedLaunches,
    requests: framework.requests.size,
    offers: framework.offers.size,
    held: amountsOf(quantitiesOf(ledger.heldBy(id))),
  };
}

function detailsOf({ clock }: Deps, framework: Framework, limit: number): FrameworkDetails {
  const offers = framework.offers.values().map(({ id, agentId, role, holdings, madeAtMs }) => {
    const sum = tally();
    for (const { quantities } of holdings) add(sum, quantities);
    const sinceMs = Math.round(clock.wallMs() - clock.monotonicMs() + madeAtMs);
    return { offerId: id, agentId, role, resources: amountsOf(sum), sinceMs };
  });
  const tasks = framework.launches
    .values()
    .filter(({ chart }) => chart.isActive)
    .map((launch) => ({
      taskId: taskIdOf(launch),
      attemptId: launch.attemptId,
      state: launch.chart.state!,
      agentId: launch.agentId,
      role: launch.role,
      sinceMs: launch.stagedAtMs,
      name: launch.info.name.slice(0, NAME_CHARACTERS),
      resources: amountsOf(quantitiesOf(launch.resources)),
    }));
  return { offers: [...offers.take(limit)], tasks: [...tasks.take(limit)] };
}
