/** Turns the supervisors' reports of missing NATS routes into problems of the leading master. */
import type { Problem } from '#protocol/cluster/problems.ts';
import {
  describeMissingRoute,
  ROUTE_REPORT_INTERVAL_MS,
  readRouteReport,
} from '#protocol/cluster/routes.ts';
import type { Subjects } from '#protocol/nats/subjects.ts';
import type { Clock, Ports } from '../../ports/actor.ts';

/** A supervisor repeats its report for as long as the route is missing. */
const WARNING_MS = 2.5 * ROUTE_REPORT_INTERVAL_MS;

type Deps = Pick<Ports, 'clock' | 'transport'> & { readonly subjects: Subjects };

export class MissingRoutes {
  private readonly clock: Clock;
  /** By the problem's object. `untilMs` is a monotonic time. */
  private readonly routes = new Map<string, { problem: Problem; untilMs: number }>();

  constructor({ clock, transport, subjects }: Deps) {
    this.clock = clock;
    transport.subscribe(subjects.supervisors('unheard'), ({ payload }) => {
      const report = readRouteReport(payload);
      if (report === undefined) return;
      for (const other of report.others) {
        const problem = describeMissingRoute(report.host, other);
        this.routes.set(problem.object, { problem, untilMs: clock.monotonicMs() + WARNING_MS });
      }
    });
  }

  listProblems(): Problem[] {
    for (const [object, { untilMs }] of this.routes)
      if (untilMs <= this.clock.monotonicMs()) this.routes.delete(object);
    return Array.from(this.routes.values(), ({ problem }) => problem);
  }
}
