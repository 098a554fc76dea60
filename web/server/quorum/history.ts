/**
 * Derives the servers' present state and recent history from two sources. The statecharts' events
 * give exact times of starts, exits and elections. The coords' status replies show who answers,
 * since a paused process sends no event.
 */
import { z } from 'zod';
import {
  type CoordReport,
  findMembership,
  ROLES_WITHOUT_VOTE,
} from '../../../protocol/cluster/health.ts';
import {
  type ActorEvent,
  type InspectionEvent,
  parseEventRun,
  type SnapshotEvent,
} from '../../../protocol/cluster/inspection-api.ts';
import { statePath } from '../../../protocol/cluster/state-path.ts';
import { SILENT_AFTER_MS } from '../../../runtime/inspection/listener.ts';
import {
  ENTRIES_MAX,
  getServerName,
  HISTORY_MS,
  type QuorumEntry,
  type QuorumView,
  type ServerView,
} from '../../model/quorum-view.ts';

type Mutable<Value> = { -readonly [Key in keyof Value]: Value[Key] };
type Entry = Mutable<QuorumEntry>;

interface Server {
  readonly view: Mutable<ServerView>;
  /** The entry with which it went down. */
  downEntry?: Entry | undefined;
  /** When we learnt that, by our own clock. */
  downNoticedMs?: number;
  hasPredecessor?: boolean;
}

const SERVERS_MAX = 128;
/** The start of a master's silence is known only to within one renewal of the leases. */
const SILENCE_ERROR_MS = 1_000;
const SERVING = 'elected.leading.serving';
const SERVER_CHILD = /^child\.(coord|master)-/;

const childContext = z.object({
  lastExit: z.object({
    process: z.string().max(256),
    cause: z.string().max(1_000),
    atMs: z.number(),
  }),
});

const getCoordActor = (id: number | string) => `coordinator.${id}`;
const isCoord = ({ view }: Server) => view.actor.startsWith('coordinator.');

export class QuorumHistory {
  private readonly recordedSinceMs: number;
  /** By actor. Each run of a master is an actor of its own. */
  private readonly servers = new Map<string, Server>();
  /** The time of the last known exit, by the supervisor's actor, whose snapshots repeat it. */
  private readonly exitTimes = new Map<string, number>();
  private entries: Entry[] = [];
  private reports: readonly CoordReport[] = [];
  private membership = findMembership([]);
  private pause: Entry | undefined;
  /** When writes last became possible. */
  private resumedAtMs = 0;

  constructor(nowMs: number) {
    this.recordedSinceMs = nowMs;
  }

  /** Takes an event of a coordinator, a master or a supervisor's child. */
  addEvent(event: InspectionEvent, nowMs: number): void {
    if (event.type === '@xstate.event') return;
    if (event.sessionId.startsWith('child.')) this.addChildEvent(event, nowMs);
    else if (event.snapshot.status === 'active') this.addState(event);
    else if (event.sessionId.startsWith('master.') && this.servers.has(event.sessionId)) {
      // Either the listener has given up on the process, or the master has shut down.
      const delayMs = event.snapshot.status === 'stopped' ? SILENT_AFTER_MS : 0;
      this.markSilent(this.getServer(event.sessionId), nowMs - delayMs, nowMs);
    }
    this.replaceRestartedMasters();
  }

  /** Takes the replies to a status query that was sent at `askedAtMs`. */
  addReports(reports: readonly CoordReport[], askedAtMs: number, nowMs: number): void {
    this.reports = reports;
    const membership = findMembership(reports);
    if (membership.members.length > 0) this.membership = membership;
    for (const id of this.listCoordIds()) {
      const server = this.getServer(getCoordActor(id));
      if (!reports.some((report) => report.id === id)) this.markSilent(server, askedAtMs, nowMs);
      // A reply to an earlier query may have been sent before the exit.
      else if (askedAtMs > (server.downNoticedMs ?? 0)) this.markUp(server, nowMs);
    }
    const hasLeader = reports.some(({ role }) => role === 'leading');
    if (!hasLeader || this.getFailureTolerance(reports) < 0) this.beginPause(askedAtMs);
    else if (this.pause !== undefined && askedAtMs > this.pause.atMs) this.endPause(askedAtMs);
  }

  getView(nowMs: number): QuorumView {
    const oldestMs = nowMs - HISTORY_MS;
    const coords = this.listCoordIds().map((id) => {
      const { view } = this.getServer(getCoordActor(id));
      const report = this.findReport(id);
      return { ...view, isVoter: this.membership.members.includes(id), report };
    });
    // A master that exited long ago may have left the cluster. A silent one stays listed.
    const masters = [...this.servers.values()]
      .filter((server) => !isCoord(server))
      .filter(({ downEntry }) => downEntry?.kind !== 'exited' || downEntry.atMs >= oldestMs)
      .map(({ view }) => ({ ...view }))
      .sort((a, b) => a.name.localeCompare(b.name));
    return {
      recordedSinceMs: this.recordedSinceMs,
      coords,
      masters,
      failureTolerance: this.getFailureTolerance(coords.flatMap(({ report }) => report ?? [])),
      writesPausedSinceMs: this.pause?.atMs,
      entries: this.entries
        .filter((entry) => entry === this.pause || entry.atMs + (entry.lastedMs ?? 0) >= oldestMs)
        .reverse()
        .sort((a, b) => b.atMs - a.atMs),
    };
  }

  private addChildEvent(event: ActorEvent | SnapshotEvent, nowMs: number): void {
    const { sessionId, snapshot, createdAt } = event;
    if (!SERVER_CHILD.test(sessionId)) return;
    const exit = childContext.safeParse(snapshot.context).data?.lastExit;
    if (exit === undefined || this.exitTimes.get(sessionId) === exit.atMs) return;
    const { process, cause, atMs } = exit;
    this.exitTimes.set(sessionId, atMs);
    const coordId = /^coord-(\d+)$/.exec(process)?.[1];
    const server = this.getServer(coordId ? getCoordActor(coordId) : `master.${process}`);
    server.view.lastExit = { atMs, cause };
    const entry = this.add(server, { kind: 'exited', atMs, cause }, Number(createdAt), sessionId);
    // We hear of this exit late, and the coord is running again.
    if (isCoord(server) && statePath(snapshot.value).startsWith('running')) return;
    const { downEntry } = server;
    if (downEntry?.kind === 'silent' && atMs - downEntry.atMs < SILENCE_ERROR_MS)
      this.entries = this.entries.filter((other) => other !== downEntry);
    // The news of an exit can arrive after that of the successor's election.
    const hasLed = server.view.state?.path === 'leading' && !downEntry && atMs < this.resumedAtMs;
    if (hasLed || this.isOnlyLeader(server)) this.beginPause(atMs);
    this.markDown(server, entry, nowMs);
  }

  private addState(event: ActorEvent | SnapshotEvent): void {
    const server = this.getServer(event.sessionId);
    const { view } = server;
    const seenAtMs = Number(event.createdAt);
    // The id of a run is the time of its start.
    const startedAtMs = Number.parseInt(parseEventRun(event) ?? '', 36);
    if (Number.isFinite(startedAtMs) && startedAtMs !== view.startedAtMs) {
      view.startedAtMs = startedAtMs;
      view.state = undefined;
      // A restarted coord may answer a query before its first event arrives.
      this.entries = this.entries.filter(
        (one) => !(one.kind === 'returned' && one.server === view.name && one.atMs > startedAtMs),
      );
      this.add(server, { kind: 'started', atMs: startedAtMs }, seenAtMs);
    }
    if (!isCoord(server)) this.markUp(server, seenAtMs);
    const state = { path: statePath(event.snapshot.value), sinceMs: event.snapshot.since };
    if (state.path === view.state?.path && state.sinceMs === view.state.sinceMs) return;
    const atMs = state.sinceMs;
    if (this.isOnlyLeader(server) && state.path !== 'leading') this.beginPause(atMs);
    // Nobody may have seen the old leader end, but no write is decided during a prepare phase.
    if (state.path === 'leading' && view.state?.path === 'preparing')
      this.beginPause(view.state.sinceMs);
    view.state = state;
    if (state.path === SERVING) this.add(server, { kind: 'serving', atMs }, seenAtMs);
    if (state.path !== 'leading') return;
    this.add(server, { kind: 'elected', atMs }, seenAtMs);
    if (atMs >= (this.pause?.atMs ?? 0)) this.endPause(atMs, seenAtMs);
  }

  private markSilent(server: Server, sinceMs: number, nowMs: number): void {
    if (server.downEntry !== undefined) return;
    const atMs = Math.max(sinceMs, this.recordedSinceMs);
    this.markDown(server, this.add(server, { kind: 'silent', atMs }, nowMs), nowMs);
  }

  private markDown(server: Server, entry: Entry, nowMs: number): void {
    server.downEntry = entry;
    server.downNoticedMs = nowMs;
    server.view.downSinceMs ??= entry.atMs;
    if (entry.kind !== 'exited') return;
    server.view.state = undefined;
    if (isCoord(server)) server.view.startedAtMs = undefined;
  }

  private markUp(server: Server, atMs: number): void {
    const { downEntry, view } = server;
    server.downEntry = undefined;
    view.downSinceMs = undefined;
    // A new process has an entry for its start instead.
    if (downEntry?.kind === 'silent' && (view.startedAtMs ?? 0) < downEntry.atMs)
      this.add(server, { kind: 'returned', atMs, lastedMs: atMs - downEntry.atMs }, atMs);
  }

  /**
   * A restarted master has a new id, and takes the row of the one with its name that went down
   * before it. Masters on several hosts share a name, so one that has exited is preferred.
   */
  private replaceRestartedMasters(): void {
    const masters = [...this.servers.values()].filter((server) => !isCoord(server));
    for (const kind of ['exited', 'silent'])
      for (const { view, downEntry } of masters) {
        if (downEntry?.kind !== kind) continue;
        const earliestMs = downEntry.atMs - (kind === 'silent' ? SILENCE_ERROR_MS : 0);
        const successor = masters.find(
          ({ view: other, hasPredecessor }) =>
            other !== view &&
            other.name === view.name &&
            !hasPredecessor &&
            (other.startedAtMs ?? other.downSinceMs ?? 0) > earliestMs,
        );
        if (successor === undefined) continue;
        successor.hasPredecessor = true;
        if (kind === 'exited') successor.view.lastExit ??= view.lastExit;
        this.servers.delete(view.actor);
      }
  }

  private beginPause(atMs: number): void {
    const ended = this.entries.find(
      (one) => one.kind === 'paused' && one !== this.pause && atMs < one.atMs + one.lastedMs!,
    );
    if (ended !== undefined) {
      ended.lastedMs! += Math.max(0, ended.atMs - atMs);
      ended.atMs = Math.min(ended.atMs, atMs);
      return;
    }
    if (this.pause !== undefined) {
      // A query ends late if a coord is silent, so it may show an earlier start than an event.
      this.pause.atMs = Math.min(this.pause.atMs, atMs);
      return;
    }
    this.pause = this.append({ kind: 'paused', atMs, charts: this.getCoordCharts(atMs) });
    // A query waits for a silent leader, and the others may elect the next one meanwhile.
    if (this.resumedAtMs > atMs) this.endPause(this.resumedAtMs);
  }

  private endPause(atMs: number, seenAtMs = atMs): void {
    this.resumedAtMs = Math.max(this.resumedAtMs, atMs);
    if (this.pause === undefined) return;
    this.pause.lastedMs = atMs - this.pause.atMs;
    this.pause.charts = this.getCoordCharts(seenAtMs);
    this.pause = undefined;
  }

  private getCoordCharts(atMs: number): QuorumEntry['charts'] {
    return { actors: this.membership.members.map(getCoordActor), atMs };
  }

  /** A paused leader still counts itself as leading after the others have replaced it. */
  private isOnlyLeader(server: Server): boolean {
    const leaders = [...this.servers.values()].filter(
      ({ view, downEntry }) => view.state?.path === 'leading' && downEntry === undefined,
    );
    return leaders.length === 1 && leaders[0] === server;
  }

  private getFailureTolerance(reports: readonly CoordReport[]): number {
    const { members } = this.membership;
    const voting = reports.filter(
      ({ id, role }) => members.includes(id) && !ROLES_WITHOUT_VOTE.includes(role),
    );
    return voting.length - Math.floor(members.length / 2) - 1;
  }

  private findReport(id: number): CoordReport | undefined {
    if (this.servers.get(getCoordActor(id))?.downEntry !== undefined) return undefined;
    return this.reports.find((report) => report.id === id);
  }

  private listCoordIds(): number[] {
    const { members, observers } = this.membership;
    return [...members, ...observers].sort((a, b) => a - b);
  }

  private getServer(actor: string): Server {
    let server = this.servers.get(actor);
    if (server === undefined) {
      const name = getServerName(
        actor.replace(/^coordinator\./, 'coord-').replace(/^master\./, ''),
      );
      server = { view: { name, actor } };
      if (this.servers.size < SERVERS_MAX) this.servers.set(actor, server);
    }
    return server;
  }

  /** A chart shows the entry from `seenAtMs` on, when its event was published. */
  private add({ view }: Server, entry: Entry, seenAtMs: number, ...others: string[]): Entry {
    const charts = { actors: [view.actor, ...others], atMs: seenAtMs };
    const isRecorded = entry.atMs >= this.recordedSinceMs;
    return this.append({ ...entry, server: view.name, ...(isRecorded && { charts }) });
  }

  private append(entry: Entry): Entry {
    this.entries.push(entry);
    if (this.entries.length > ENTRIES_MAX) this.entries.shift();
    return entry;
  }
}
