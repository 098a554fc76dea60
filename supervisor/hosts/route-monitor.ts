/**
 * Detects missing routes between the hosts that run NATS servers. In each round, every supervisor
 * publishes which hosts it hears. A route is missing if this host does not hear a host that others
 * keep hearing. Nobody hears a host that is down, still joining, removed or on an earlier release.
 */

import type { Ports, Subscription, Timer } from '#actors/ports/actor.ts';
import { formatProblem } from '#protocol/cluster/problems.ts';
import {
  describeMissingRoute,
  ROUTE_REPORT_INTERVAL_MS,
  type RouteReport,
  readRouteReport,
} from '#protocol/cluster/routes.ts';
import { pack } from '#protocol/core/codec.ts';
import type { Subjects } from '#protocol/nats/subjects.ts';

/** A report counts for this many rounds, because the hosts' rounds are not aligned. */
const REPORT_ROUNDS = 2;
/** Longer than a stopped host stays in the others' reports, and than a new route takes to open. */
const UNHEARD_ROUNDS = 4;
/**
 * nats-server 2.9 can hide a subscription from a route until it is made again
 * (docs/findings/nats-reload-hides-subscriptions-from-new-routes.sh). The monitor subscribes
 * again this many rounds after its start, which coincides with a reload, and after it first misses
 * a host.
 */
const RESUBSCRIBE_ROUNDS = 2;

export interface RouteMonitorDeps extends Pick<Ports, 'clock' | 'transport'> {
  readonly subjects: Subjects;
  readonly localName: string;
  reportError(text: string): void;
}

export class RouteMonitor {
  private readonly deps: RouteMonitorDeps;
  private subscription: Subscription;
  /** The latest report of each host, by name. */
  private readonly reports = new Map<string, RouteReport & { readonly round: number }>();
  /** For how many rounds in a row only others have heard a host, by name. */
  private unheardRounds = new Map<string, number>();
  private round = 0;
  private timer: Timer | undefined;

  constructor(deps: RouteMonitorDeps) {
    this.deps = deps;
    this.subscription = this.subscribe();
    this.runRound();
  }

  stop(): void {
    this.timer?.cancel();
    this.subscription.unsubscribe();
  }

  private subscribe(): Subscription {
    const { transport, subjects, localName } = this.deps;
    return transport.subscribe(subjects.supervisors('heard'), ({ payload }) => {
      const report = readRouteReport(payload);
      if (report === undefined || report.host === localName) return;
      this.reports.set(report.host, { ...report, round: this.round });
    });
  }

  private runRound(): void {
    const { clock, localName, reportError } = this.deps;
    this.timer = clock.after(ROUTE_REPORT_INTERVAL_MS, () => this.runRound());
    this.round += 1;
    for (const { host, round } of this.reports.values())
      if (this.round - round > REPORT_ROUNDS) this.reports.delete(host);
    this.publish('heard', [...this.reports.keys()]);

    const unheard = [...this.reports.values()]
      .flatMap(({ others }) => others)
      .filter((host) => host !== localName && !this.reports.has(host));
    this.unheardRounds = new Map(
      unheard.map((host) => [host, (this.unheardRounds.get(host) ?? 0) + 1]),
    );
    if ([this.round, ...this.unheardRounds.values()].includes(RESUBSCRIBE_ROUNDS)) {
      this.subscription.unsubscribe();
      this.subscription = this.subscribe();
    }
    const missing: string[] = [];
    for (const [host, rounds] of this.unheardRounds) {
      if (rounds >= UNHEARD_ROUNDS) missing.push(host);
      if (rounds === UNHEARD_ROUNDS)
        reportError(formatProblem(describeMissingRoute(localName, host)));
    }
    if (missing.length > 0) this.publish('unheard', missing);
  }

  private publish(kind: 'heard' | 'unheard', others: string[]): void {
    const { transport, subjects, localName } = this.deps;
    const report: RouteReport = { host: localName, others };
    transport.publish(subjects.supervisors(kind), pack(report));
  }
}
