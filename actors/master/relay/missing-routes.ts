/** Turns the supervisors' reports of missing NATS routes into warnings of the leading master. */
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
  /** Monotonic expiry time, by warning. */
  private readonly untilMs = new Map<string, number>();

  constructor({ clock, transport, subjects }: Deps) {
    this.clock = clock;
    transport.subscribe(subjects.supervisors('unheard'), ({ payload }) => {
      const report = readRouteReport(payload);
      if (report === undefined) return;
      for (const other of report.others)
        this.untilMs.set(
          describeMissingRoute(report.host, other),
          clock.monotonicMs() + WARNING_MS,
        );
    });
  }

  warnings(): string[] {
    for (const [warning, untilMs] of this.untilMs)
      if (untilMs <= this.clock.monotonicMs()) this.untilMs.delete(warning);
    return [...this.untilMs.keys()];
  }
}
