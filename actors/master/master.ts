/**
 * The master actor. Several masters run, and one is elected leader. This file connects the quorum
 * session, the leader election and the statechart (machines/scheduling/master.ts), which owns the
 * state. Everything that exists only while the master leads is in leadership/leadership.ts.
 */

import { masterMachine } from '#machines/scheduling/master.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { Epoch } from '#protocol/core/ids.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { AcquiredLock, ContenderHandle } from '../client/recipes/contender.ts';
import { createElection } from '../client/recipes/election.ts';
import { leaseRemainingMs } from '../client/session/lease.ts';
import { SessionClient } from '../client/session/session-client.ts';
import { systemAcl } from '../client/system-acl.ts';
import { Lifecycle } from '../core/lifecycle.ts';
import { msUntilAlignedTick, SLOW_COALESCING_PERIOD_MS } from '../core/timer-coalescing.ts';
import type { Actor, Http, Ports, Storage } from '../ports/actor.ts';
import type { SourceStore } from '../ports/source-store.ts';
import type { MetricFamily } from '../shared/prometheus.ts';
import { QuorumAlert } from './alerts/quorum-alert.ts';
import { MasterHttpServer } from './api/http/server.ts';
import { SecretReplica } from './auth/secrets/replica.ts';
import { encodeMasterInfo } from './config/master-info.ts';
import { defaultTiming, type MasterOptions } from './config/options.ts';
import type { LeadershipOwner } from './kernel/layers.ts';
import { Leadership } from './leadership/leadership.ts';
import { PauseBudget } from './leadership/pause-budget.ts';
import { awaitOtherCandidate, awaitSystemTree } from './leadership/system-tree.ts';
import { WarmStandby } from './leadership/warm-standby.ts';
import { masterFamilies } from './metrics/prometheus.ts';
import { SourceReplica } from './sources/replica.ts';
import { SubmissionListener } from './submissions/listener.ts';

export type { MasterOptions } from './config/options.ts';

/** During shutdown, the interval between checks for requests in flight. */
const SHUTDOWN_POLL_MS = 10;

export type MasterPorts = Ports & {
  readonly http?: Http;
  readonly storage?: Storage;
  readonly sourceStore?: SourceStore;
};

export class MasterActor implements Actor, LeadershipOwner {
  private readonly ports: MasterPorts;
  private readonly options: MasterOptions;
  private readonly client: SessionClient;
  private readonly secrets: SecretReplica;
  private readonly sources: SourceReplica;
  private readonly submissions: SubmissionListener;
  private readonly quorumAlert: QuorumAlert;
  private readonly tickMs: number;
  private readonly shutdownTimeoutMs: number;
  /** Until this monotonic time, we join the election only if another candidate exists. */
  private readonly electionDelayUntilMs: number;
  private readonly pauseBudget = new PauseBudget();
  private lifecycle: Lifecycle<typeof masterMachine> | undefined;
  /**
   * Effects of chart actions are deferred until the transition is complete, because a leadership
   * runs charts of its own.
   */
  private readonly effects: (() => void)[] = [];
  private sending = false;
  private candidate: ContenderHandle | undefined;
  private allocation: AcquiredLock | undefined;
  private warmStandby: WarmStandby | undefined;
  private leadership: Leadership | undefined;
  private httpServer: MasterHttpServer | undefined;
  /** Incremented for each candidacy, so that callbacks of an earlier one can be ignored. */
  private candidacy = 0;

  constructor(ports: MasterPorts, options: MasterOptions) {
    const { cluster, digest, masterId } = options;
    const timing = { ...defaultTiming, ...options.timing };
    this.ports = { ...ports, log: ports.log.child({ masterId }) };
    this.options = options;
    this.secrets = new SecretReplica(this.ports, options);
    this.tickMs = timing.tickMs;
    this.shutdownTimeoutMs = timing.shutdownTimeoutMs;
    this.electionDelayUntilMs = ports.clock.monotonicMs() + (options.electionDelayMs ?? 0);
    // The session is never reopened automatically: a leadership is bound to one session.
    this.client = new SessionClient(this.ports, {
      cluster,
      digest,
      timeoutMs: timing.sessionTimeoutMs,
      reopen: false,
      isExtensible: true,
      inspectionId: masterId,
    });
    this.sources = new SourceReplica(this.ports, this.client, options);
    this.submissions = new SubmissionListener(this.ports, options, this.client);
    this.quorumAlert = new QuorumAlert(this.ports, this.client, options);
    this.client.onState((state) => {
      if (state === 'connected') this.trySend({ type: 'SESSION_CONNECTED' });
      if (state === 'expired') this.trySend({ type: 'SESSION_EXPIRED' });
    });
  }

  start(): void {
    this.secrets.start();
    this.sources.start();
    this.quorumAlert.start();
    this.lifecycle = new Lifecycle(
      masterMachine.provide({
        actions: {
          openSession: () => this.deferEffect(() => this.openSession()),
          enterElection: () => this.deferEffect(() => this.enterElection()),
          beginLeadership: () => this.deferEffect(() => this.beginLeadership()),
          endLeadership: () => this.deferEffect(() => this.endLeadership()),
          abandonSession: () => this.deferEffect(() => this.abandonSession()),
          offerEndpoints: () => this.deferEffect(() => this.offerEndpoints()),
          withdrawEndpoints: () => this.deferEffect(() => this.withdrawEndpoints()),
        },
      }),
      {
        id: `master.${this.options.masterId}`,
        clock: this.ports.clock,
        inspection: this.ports.inspection,
      },
    );
    this.openHttpServer();
  }

  endTurn(): void {
    this.httpServer?.endTurn();
    this.leadership?.endTurn();
  }

  /**
   * Graceful shutdown: stops accepting requests and answers those in flight, so that no client is
   * left with an unknown outcome.
   */
  stop(done: () => void): void {
    const { leadership } = this;
    leadership?.natsApi.leave();
    this.submissions.leave();
    this.httpServer?.leave();
    const untilMs = this.ports.clock.monotonicMs() + this.shutdownTimeoutMs;
    const stopWhenIdle = () => {
      const isIdle =
        leadership?.natsApi.isIdle && this.submissions.isIdle && this.httpServer?.isIdle !== false;
      // A standby has nothing to wait for. Nor has a leader that was deposed during the wait,
      // because the end of its leadership has failed its requests.
      const isWaiting = this.leadership !== undefined && this.leadership === leadership && !isIdle;
      if (isWaiting && this.ports.clock.monotonicMs() < untilMs) {
        this.ports.clock.after(SHUTDOWN_POLL_MS, stopWhenIdle);
        return;
      }
      this.trySend({ type: 'STOPPED' });
      this.submissions.stop();
      // Closing the session deletes the candidate znode, so another master takes over at once.
      this.client.close(() => {
        this.httpServer?.close();
        done();
      });
    };
    stopWhenIdle();
  }

  /** Returns the chart's state, for status output and tests. */
  state(): string {
    return this.lifecycle?.state() ?? 'connecting';
  }

  /** Whether a stop of the leader could still lose task requests that this master should retain. */
  get isStarting(): boolean {
    return this.submissions.isStarting;
  }

  /** A standby reports only metrics about itself. */
  metricFamilies(): readonly MetricFamily[] {
    const { masterId, version, processMetrics } = this.options;
    return masterFamilies({
      masterId,
      version,
      processMetrics: processMetrics?.() ?? [],
      preloadedRecords: this.warmStandby?.records ?? 0,
      droppedRequests: this.submissions.droppedCount,
      leading: this.servingLeadership()?.getMetricsInput(),
    });
  }

  /** Returns the epoch of the current leadership, if any. */
  epoch(): Epoch | undefined {
    return this.leadership?.kernel.epoch;
  }

  /** For the simulation: the backfill reservations, oldest first. */
  listReservations() {
    return (this.leadership?.kernel.allocator.reservations.all ?? []).map(({ request, plan }) => ({
      requestId: request.requestId,
      startsInMs: plan.startMs - this.ports.clock.wallMs(),
      hostnames: Array.from(plan.claims.keys(), ({ agent }) => agent?.hostname ?? ''),
    }));
  }

  /** Throws InvariantError if an invariant is violated. */
  invariants(): void {
    this.leadership?.invariants();
  }

  private servingLeadership(): Leadership | undefined {
    return this.lifecycle?.matches('elected.leading') && this.mayLead ? this.leadership : undefined;
  }

  private openHttpServer(): void {
    const { ports, options } = this;
    if (ports.http === undefined || options.http === undefined) return;
    this.httpServer = new MasterHttpServer({
      ports,
      options,
      http: ports.http,
      settings: { ...options.http, port: options.port },
      startedAtMs: ports.clock.wallMs(),
      servingLeadership: () => this.servingLeadership(),
      metrics: () => this.metricFamilies(),
      hasQuorum: () => leaseRemainingMs(this.client, ports.clock) > 0,
    });
  }

  private offerEndpoints(): void {
    this.leadership?.natsApi.register();
    this.recordEvent('serving');
  }

  private withdrawEndpoints(): void {
    this.leadership?.natsApi.unregister();
    this.recordEvent('resigned');
  }

  private recordEvent(kind: 'serving' | 'resigned'): void {
    const chart = { actor: `master.${this.options.masterId}`, state: this.state() };
    this.ports.events?.record({ kind, chart });
  }

  /** Throws if the current state does not accept the event. */
  private send(event: Parameters<Lifecycle<typeof masterMachine>['send']>[0]): void {
    this.sending = true;
    this.lifecycle!.send(event);
    this.runEffects();
  }

  /** Ignores the event if the current state does not accept it. */
  private trySend(event: Parameters<Lifecycle<typeof masterMachine>['send']>[0]): void {
    if (this.lifecycle === undefined) return;
    this.sending = true;
    this.lifecycle.trySend(event);
    this.runEffects();
  }

  private deferEffect(run: () => void): void {
    this.effects.push(run);
    // The chart moved without an event from here: it entered its initial state, or a delay expired.
    if (!this.sending) this.runEffects();
  }

  private runEffects(): void {
    this.sending = false;
    for (let run = this.effects.shift(); run !== undefined; run = this.effects.shift()) run();
  }

  private openSession(): void {
    const { client } = this;
    // After we were deposed, the previous session may not be closed yet. We then wait for that, and
    // open no new one if we are stopped meanwhile.
    if (client.state === 'closed' || client.state === 'expired') client.open();
    else
      client.close(() => {
        if (this.lifecycle?.matches('connecting')) client.open();
      });
  }

  private abandonSession(): void {
    this.candidacy += 1;
    this.warmStandby?.stop();
    this.submissions.endSession();
    this.sources.reconciler.endSession();
    this.httpServer?.forgetLeader();
    if (this.client.state !== 'closed' && this.client.state !== 'expired') this.client.close();
  }

  private enterElection(): void {
    this.options.onSessionOpened?.(this.client.credentials!);
    const candidacy = ++this.candidacy;
    const isCurrent = () => this.candidacy === candidacy;
    const runForElection = () => {
      const place = {
        parent: treePaths.masters,
        prefix: treePaths.masterPrefix,
        acl: systemAcl(this.options.digest),
        // Fencing: every write checks the candidate znode, and agents reject messages with an older
        // epoch.
        isFenced: true,
        inspectionId: this.options.masterId,
      };
      this.candidate = createElection(place, encodeMasterInfo(this.options))(
        { client: this.client, ...this.ports },
        {
          onAcquired: (allocation) => {
            if (!isCurrent()) return;
            this.allocation = allocation;
            this.send({ type: 'ELECTED' });
          },
          onLost: (error) => {
            if (error.code === 'NO_AUTH')
              throw new MesozooError(
                'AUTH_FAILED',
                `the coords deny this master access to ${treePaths.masters}, because their data was written with another system secret: ` +
                  "put back the cluster's own secrets.json (or MESOZOO_SYSTEM_SECRET), from another host or a backup",
              );
            this.ports.log.info('deposed', { error });
            if (isCurrent()) this.trySend({ type: 'DEPOSED' });
          },
        },
      );
    };
    awaitSystemTree(this.client, this.ports, isCurrent, () => {
      this.httpServer?.followLeader(this.client);
      this.submissions.beginSession();
      this.quorumAlert.beginSession();
      this.sources.reconciler.beginSession();
      this.warmStandby = new WarmStandby(this.ports, this.client, this.options);
      awaitOtherCandidate(
        this.client,
        this.ports.clock,
        this.electionDelayUntilMs,
        isCurrent,
        runForElection,
      );
    });
  }

  /**
   * True if this master is the leader and reached a majority so recently that no other can have
   * been elected.
   */
  get mayLead(): boolean {
    return this.candidate?.isHolding === true;
  }

  onRecovered(): void {
    this.send({ type: 'RECOVERED' });
  }

  onLeadershipLost(reason: string): void {
    this.ports.log.error('leadership lost', { reason });
    this.trySend({ type: 'DEPOSED' });
  }

  private beginLeadership(): void {
    this.leadership = new Leadership({
      ports: this.ports,
      options: this.options,
      client: this.client,
      candidate: this.allocation!,
      secrets: this.secrets,
      sources: this.sources,
      listener: this.submissions,
      ...this.warmStandby!.stop(),
      master: this,
    });
    this.pauseBudget.onElected();
    this.watchQuorum(this.leadership);
    this.leadership.start();
  }

  private endLeadership(): void {
    this.leadership?.end();
    this.httpServer?.endLeadership();
    this.leadership = undefined;
  }

  /**
   * Withdraws the endpoints while the quorum is unreachable. The NATS API also checks the lease for
   * each request, and holds the requests that arrive during the session's extension.
   *
   * The lease is the time for which no other master can have been elected since we last reached a
   * majority. The extension is the time for which the coords may keep our session beyond that.
   */
  private watchQuorum(leadership: Leadership): void {
    const { clock } = leadership.ports;
    const periodMs =
      leaseRemainingMs(this.client, clock) > SLOW_COALESCING_PERIOD_MS
        ? SLOW_COALESCING_PERIOD_MS
        : this.tickMs;
    const delayMs = msUntilAlignedTick(clock, periodMs);
    const startMs = clock.monotonicMs();
    clock.after(delayMs, () => {
      this.pauseBudget.record(delayMs, clock.monotonicMs() - startMs);
      // A leader that keeps pausing, for example on a host that swaps, can renew its session
      // between the pauses and still serve next to nothing. It resigns, unless it is the only
      // candidate.
      if (this.pauseBudget.isExhausted) this.resignIfStandbyExists(leadership);
      if (this.mayLead) this.trySend({ type: 'QUORUM_RESTORED' });
      else if (leaseRemainingMs(this.client, clock) + this.client.extensionMs <= 0)
        this.trySend({ type: 'QUORUM_LOST' });
      this.watchQuorum(leadership);
    });
  }

  private resignIfStandbyExists(leadership: Leadership): void {
    leadership.kernel.client.request('exists', { path: treePaths.masters }, (answer) => {
      // If the read fails, we stay for now. `watchQuorum` asks again while the budget is exhausted.
      const candidates = answer.ok ? (answer.value.stat?.numChildren ?? 0) : 0;
      if (candidates < 2) return;
      this.pauseBudget.onResigned();
      this.onLeadershipLost("this master keeps pausing; check its host's cpu and memory");
    });
  }
}
