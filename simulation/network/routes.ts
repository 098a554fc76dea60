/**
 * The NATS servers of the simulated hosts, numbered from 1, and the routes between them. A message
 * crosses one route at most. The two servers of a real host
 * (docs/design/hosts.md#host-keys-and-nats-servers) count as one.
 *
 * A route is a TCP connection. When its link drops packets, the route first *stalls*: each server
 * keeps the other's subscriptions as they were, so requests get silence, and the messages arrive
 * late if the link returns. Then the route is *closed*: those messages are lost, and requests get
 * "no responders".
 */
import type { SeededRandom } from '../core/random.ts';
import type { Scheduler } from '../core/scheduler.ts';
import type { Trace } from '../core/trace.ts';

/** The supervisors close a stalled route after this time (supervisor/hosts/routes.ts). */
const CLOSE_MS = [3000, 5000] as const;
/** TCP retransmits, or a server dials again, this long after a repair. */
const REOPEN_MS = [10, 1500] as const;
/** A one-way cut also drops acknowledgements, so the other direction stalls after this time. */
const REVERSE_STALL_MS = [200, 600] as const;

/** One direction of a route. */
interface Route<Interest> {
  readonly from: number;
  readonly to: number;
  state: 'open' | 'stalled' | 'closed';
  /** Number of faults that drop its packets. */
  cuts: number;
  /** While stalled: the subscriptions of `to` as `from` knows them, and the messages that wait. */
  interest: readonly Interest[];
  held: (() => void)[];
  /** Arrival time of the last message. */
  freeUs: number;
}

export interface RoutesDeps<Interest> {
  readonly scheduler: Scheduler;
  readonly random: SeededRandom;
  readonly trace: Pick<Trace, 'record'>;
  listInterest(host: number): readonly Interest[];
}

export class Routes<Interest> {
  hosts: readonly number[] = [1];
  /** When a link was last cut, or a server stopped or started. */
  changedAtMs = 0;
  private readonly deps: RoutesDeps<Interest>;
  /** Indexed by `from - 1`, and then by `to - 1`. */
  private routes: Route<Interest>[][] = [];
  private readonly stalled = new Set<Route<Interest>>();
  private readonly stopped = new Set<number>();
  private readonly repairs = new Set<() => void>();

  constructor(deps: RoutesDeps<Interest>) {
    this.deps = deps;
  }

  /** Must be called before any process connects. */
  setHostCount(count: number): void {
    this.hosts = Array.from({ length: count }, (_, index) => index + 1);
    this.routes = this.hosts.map((from) =>
      this.hosts.map((to) => ({
        from,
        to,
        state: 'open',
        cuts: 0,
        interest: [],
        held: [],
        freeUs: 0,
      })),
    );
  }

  isUp(host: number): boolean {
    return !this.stopped.has(host);
  }

  isOpen(from: number, to: number): boolean {
    return from === to || this.get(from, to).state === 'open';
  }

  /** Visits the subscriptions that the server `from` believes to be behind its stalled routes. */
  visitStaleInterest(from: number, visit: (interest: Interest, host: number) => void): void {
    if (this.stalled.size === 0) return;
    for (const route of this.stalled)
      if (route.from === from) for (const each of route.interest) visit(each, route.to);
  }

  /** Calls `arrive` when a message has crossed the route. Messages keep their order. */
  cross(from: number, to: number, latencyUs: number, arrive: () => void): void {
    const { scheduler } = this.deps;
    const route = this.get(from, to);
    if (route.state === 'stalled') route.held.push(arrive);
    if (route.state !== 'open') return;
    route.freeUs = Math.max(route.freeUs, Math.round(scheduler.nowUs + latencyUs));
    scheduler.after(route.freeUs - scheduler.nowUs, arrive);
  }

  /** Drops the packets between two hosts, or only those from `from`. Returns the repair. */
  cut(from: number, to: number, { isOneWay = false } = {}): () => void {
    this.record('cut', `${from} ${isOneWay ? '>' : '<>'} ${to}`);
    const [forward, reverse] = [this.get(from, to), this.get(to, from)];
    const repair = () => {
      if (!this.repairs.delete(repair)) return;
      this.deps.trace.record('nats', 'repair', `${from} ${to}`);
      forward.cuts--;
      this.reopenSoon(from, to);
    };
    this.repairs.add(repair);
    forward.cuts++;
    this.stall(forward);
    if (isOneWay) this.after(REVERSE_STALL_MS, () => forward.cuts > 0 && this.stall(reverse));
    else this.stall(reverse);
    return repair;
  }

  repairAll(): void {
    for (const repair of this.repairs) repair();
  }

  /** With `isSilent`, the other servers see no connection close. */
  onServerStopped(host: number, isSilent: boolean): void {
    this.record('stop', String(host));
    this.stopped.add(host);
    for (const other of this.listOthers(host)) {
      if (isSilent) for (const route of this.getBoth(host, other)) this.stall(route);
      else this.close(host, other);
    }
  }

  onServerStarted(host: number): void {
    this.record('start', String(host));
    this.stopped.delete(host);
    for (const other of this.listOthers(host)) {
      this.close(host, other);
      this.reopenSoon(host, other);
    }
  }

  private stall(route: Route<Interest>): void {
    if (route.state !== 'open') return;
    this.setState(route, 'stalled');
    const { held, from, to } = route;
    // Every change of state replaces `held`, so the array identifies this stall.
    this.after(CLOSE_MS, () => route.held === held && this.close(from, to));
  }

  private close(one: number, other: number): void {
    for (const route of this.getBoth(one, other)) this.setState(route, 'closed');
  }

  private reopenSoon(one: number, other: number): void {
    this.after(REOPEN_MS, () => {
      const both = this.getBoth(one, other);
      if (both.some(({ cuts, from }) => cuts > 0 || !this.isUp(from))) return;
      for (const route of both) {
        const { held } = route;
        this.setState(route, 'open');
        for (const arrive of held) this.cross(route.from, route.to, 0, arrive);
      }
    });
  }

  private setState(route: Route<Interest>, state: Route<Interest>['state']): void {
    if (route.state === state) return;
    this.deps.trace.record('nats', 'route', `${route.from} > ${route.to} ${state}`);
    route.state = state;
    route.held = [];
    route.interest = state === 'stalled' ? this.deps.listInterest(route.to) : [];
    if (state === 'stalled') this.stalled.add(route);
    else this.stalled.delete(route);
  }

  private get(from: number, to: number): Route<Interest> {
    return this.routes[from - 1]![to - 1]!;
  }

  private getBoth(one: number, other: number): Route<Interest>[] {
    return [this.get(one, other), this.get(other, one)];
  }

  private listOthers(host: number): number[] {
    return this.hosts.filter((other) => other !== host);
  }

  private record(change: string, details: string): void {
    this.changedAtMs = this.deps.scheduler.nowMs;
    this.deps.trace.record('nats', change, details);
  }

  private after([lowMs, highMs]: readonly [number, number], run: () => void): void {
    this.deps.scheduler.after(this.deps.random.between(lowMs, highMs) * 1000, run);
  }
}
