/**
 * Builds the Quorum view from what the servers answer. It asks only when a page does, and needs
 * neither a leader nor a quorum.
 */
import type { Ports } from '../../actors/ports/actor.ts';
import { CoordStatusCollector } from '../../actors/shared/coord-status.ts';
import { GATHER_MS, gatherServerReports } from '../../actors/shared/server-reports.ts';
import {
  type CoordReport,
  findMembership,
  ROLES_WITHOUT_VOTE,
} from '../../protocol/cluster/health.ts';
import type { ServerEvent, ServerReport } from '../../protocol/cluster/server-events.ts';
import { buildTimeline } from '../../protocol/cluster/server-timeline.ts';
import { createSubjects, type Subjects } from '../../protocol/nats/subjects.ts';
import type { QuorumView, ServerView } from '../model/quorum-view.ts';

type ViewerDeps = Pick<Ports, 'transport' | 'clock' | 'random' | 'log'> & { cluster: string };

/** A server that has been silent for this long may have left the cluster. */
const REMEMBER_MS = 15 * 60_000;
/** A query that ends later shows that this process has stalled, and has not read its replies. */
const STALLED_MS = GATHER_MS + 250;
/** If no page has asked for this long, an outage may be another than the last one. */
const UNWATCHED_MS = 10_000;
const ENTRIES_MAX = 200;

export class QuorumViewer {
  private readonly deps: ViewerDeps;
  private readonly subjects: Subjects;
  private readonly collector: CoordStatusCollector;
  /** The last replies, so that a server's row and events stay while it is down. */
  private heard: readonly (ServerReport & { readonly heardAtMs: number })[] = [];
  private outage: { readonly sinceMs: number; readonly seenAtMs: number } | undefined;
  private running: Promise<QuorumView | undefined> | undefined;

  constructor(deps: ViewerDeps) {
    this.deps = deps;
    this.subjects = createSubjects(deps.cluster);
    const options = { subjects: this.subjects, gatherMs: GATHER_MS, endsEarly: true };
    this.collector = new CoordStatusCollector({ ...deps, ...options }, 'web-ui');
  }

  /** Returns undefined if NATS does not answer. Calls during a query share its result. */
  getView(): Promise<QuorumView | undefined> {
    this.running ??= this.query().finally(() => {
      this.running = undefined;
    });
    return this.running;
  }

  private async query(mayRepeat = true): Promise<QuorumView | undefined> {
    const { deps, subjects } = this;
    if (!deps.transport.isConnected()) return undefined;
    const askedAtMs = deps.clock.wallMs();
    const known = this.heard.flatMap((report) => [report, ...(report.children ?? [])]);
    const expected = known.length === 0 ? undefined : known.map(({ server }) => server);
    const [coords, reports] = await Promise.all([
      new Promise<readonly CoordReport[]>((done) => this.collector.query(done)),
      new Promise<readonly ServerReport[]>((done) =>
        gatherServerReports(deps, { subjects, expected }, done),
      ),
    ]);
    if (mayRepeat && deps.clock.wallMs() - askedAtMs > STALLED_MS) return this.query(false);
    // This master answers its own query through NATS, so the fault is not that of the servers.
    if (coords.length + reports.length === 0) return undefined;
    this.remember(reports, askedAtMs);
    return this.buildView(coords, askedAtMs);
  }

  private remember(reports: readonly ServerReport[], nowMs: number): void {
    const silent = this.heard
      .filter(({ heardAtMs }) => nowMs - heardAtMs < REMEMBER_MS)
      .filter(({ server }) => !reports.some((report) => report.server === server))
      .map((report) => ({
        ...report,
        children: [],
        events: report.events.map(({ isOngoing: _, ...event }) => event),
      }));
    this.heard = [...reports.map((report) => ({ ...report, heardAtMs: nowMs })), ...silent];
  }

  private buildView(statuses: readonly CoordReport[], nowMs: number): QuorumView {
    const events = this.heard.flatMap((report) => report.events).sort((a, b) => a.atMs - b.atMs);
    const children = this.heard.flatMap((report) => report.children ?? []);
    const describe = (name: string, actor: string, state: string | undefined): ServerView => {
      const findLast = (...kinds: ServerEvent['kind'][]) =>
        events.findLast(({ kind, server }) => server === name && kinds.includes(kind));
      return {
        name,
        actor,
        state,
        hasExited: children.some(({ server, runs }) => server === name && !runs),
        startedAtMs: findLast('started')?.atMs,
        electedAtMs: findLast('elected', 'serving')?.atMs,
        lastExit: findLast('exited'),
      };
    };
    const { members, observers } = findMembership(statuses);
    const coords = [...members, ...observers]
      .sort((a, b) => a - b)
      .map((id) => {
        const report = statuses.find((status) => status.id === id);
        const view = describe(`coord-${id}`, `coordinator.${id}`, report?.role);
        return { ...view, isVoter: members.includes(id), report };
      });
    const masters = [
      ...this.heard.map((one) => ({
        ...one,
        state: one.heardAtMs === nowMs ? one.state : undefined,
      })),
      ...children
        .filter(({ server }) => !this.heard.some((report) => report.server === server))
        .map((child) => ({ ...child, state: undefined })),
    ]
      .filter(({ kind }) => kind === 'master')
      .map(({ server, process, state }) => describe(server, `master.${process}`, state))
      .sort((a, b) => a.name.localeCompare(b.name));
    const voters = statuses.filter(
      ({ id, role }) => members.includes(id) && !ROLES_WITHOUT_VOTE.includes(role),
    );
    const failureTolerance = voters.length - Math.floor(members.length / 2) - 1;
    const takesWrites = failureTolerance >= 0 && statuses.some(({ role }) => role === 'leading');
    if (takesWrites) this.outage = undefined;
    return {
      coords,
      masters,
      failureTolerance,
      pause: takesWrites ? undefined : this.findPause(events, nowMs),
      entries: buildTimeline(this.heard).slice(-ENTRIES_MAX).reverse(),
    };
  }

  /** The coord that lost its leader last knows the start. If none does, we know when we first saw it. */
  private findPause(events: readonly ServerEvent[], nowMs: number): QuorumView['pause'] {
    const { outage } = this;
    const sinceMs = outage && nowMs - outage.seenAtMs < UNWATCHED_MS ? outage.sinceMs : nowMs;
    const recorded = events.findLast(({ kind, isOngoing }) => kind === 'paused' && isOngoing);
    this.outage = { sinceMs: Math.min(sinceMs, recorded?.atMs ?? sinceMs), seenAtMs: nowMs };
    return { sinceMs: this.outage.sinceMs, mayBeOlder: recorded === undefined };
  }
}
