/** Where the leading master tells how the cluster is: protocol/cluster/overview-api.ts. */
import { type Overview, overviewRequests } from '../../../../protocol/cluster/overview-api.ts';
import type { Subjects } from '../../../../protocol/nats/subjects.ts';
import { amountsOf, quantitiesOf } from '../../../../protocol/resources/quantities.ts';
import type { BundledFramework, Route } from '../../../shared/scheduler/bundled.ts';
import { nameOfRequest } from '../../frameworks/calls/calls.ts';
import type { Kernel } from '../../leadership/kernel.ts';
import type { Term } from '../../leadership/term.ts';
import { route } from '../../operators/routes.ts';
import { AgentLines, columnsOf, countsOf, fillOf } from './agent-lines.ts';
import { lineOf, listFrameworks } from './framework-lines.ts';

/** Of each kind of trouble: who has more than that has seen enough. */
const TROUBLES_TOLD = 5;

export function routesOfOverview(
  term: Term,
  tasks: () => BundledFramework,
  subjects: Subjects,
): readonly Route[] {
  const { kernel } = term;
  const lines = new AgentLines(kernel);
  const { overview, search, frameworks, quorum } = overviewRequests;
  return [
    route('cluster.overview', subjects.overview('overview'), overview, () =>
      overviewOf(kernel, lines, tasks()),
    ),
    route('cluster.search', subjects.overview('search'), search, (asked) => lines.search(asked)),
    route('cluster.frameworks', subjects.overview('frameworks'), frameworks, (asked) =>
      listFrameworks(kernel, asked),
    ),
    {
      ...route('cluster.quorum', subjects.overview('quorum'), quorum, () => ({})),
      handle: (_, respond) =>
        kernel.coords.ask((coords) => respond({ leader: term.leader, coords })),
    },
  ];
}

function overviewOf(kernel: Kernel, agents: AgentLines, tasks: BundledFramework): Overview {
  const { clock, chronicle, frameworks, operators } = kernel;
  const lines = agents.all().filter(({ state }) => state !== 'gone');
  const fill = fillOf(lines);
  const drawn = ['cpus', 'mem', 'gpus'].filter((name) => lines.some(({ total }) => total[name]));
  const first = (wanted: string) =>
    lines.filter(({ state }) => state === wanted).slice(0, TROUBLES_TOLD);
  return {
    agents: countsOf(lines),
    fill,
    columns: Object.fromEntries(drawn.map((name) => [name, columnsOf(lines, name)])),
    unusual: [...first('unreachable'), ...first('draining')],
    vanished: [...chronicle.vanished.values()]
      .filter(({ id }) => operators.maintenance.get(id) === undefined)
      .map(({ id, info, heardAtMs }) => ({
        agentId: id,
        hostname: info?.hostname ?? '',
        heardAtMs: Math.round(clock.wallMs() - clock.monotonicMs() + heardAtMs),
      })),
    stuck:
      kernel.isSettled() && lines.some(({ state }) => state === 'active') ? stuckOf(kernel) : [],
    absent: [...frameworks.all()]
      .filter((one) => !one.isEmpty && !one.isTornDown && !one.lifecycle.matches('subscribed'))
      .slice(0, TROUBLES_TOLD)
      .map((one) => lineOf(kernel, one)),
    warnings: tasks.warnings(),
    minutes: kernel.clusterMetrics.minutes(tasks),
  };
}

function stuckOf({ allocator, frameworks }: Kernel): Overview['stuck'] {
  const groups = allocator.waitingGroups().filter(({ shape }) => !shape.isPossible);
  return Array.from(groups.take(TROUBLES_TOLD), ({ first, size }) => {
    const { frameworkId, requestId, role, resources } = first!.request;
    const framework = frameworks.get(frameworkId)!;
    const taskId = framework.isBundled ? nameOfRequest(framework, requestId) : undefined;
    return {
      frameworkId,
      taskId,
      role,
      resources: amountsOf(quantitiesOf(resources)),
      count: size,
    };
  });
}
