/**
 * The coord actor: one quorum member. Connects the Paxos core, the log on disk, the znode tree and
 * the client APIs.
 *
 * Incoming messages (peer-dispatcher.ts) and requests accumulate during a turn. `endTurn` forwards
 * operations to the leader, proposes them (group commit), sends the core's messages, writes its log
 * records, applies decided slots (applier.ts) and finally replies to clients.
 *
 * A turn is one batch of inputs. Quiescence is the quorum's idle mode, in which heartbeats are
 * rare; any request ends it (`unquiesce`).
 */

import { LATEST_CLUSTER_VERSION } from '#protocol/core/cluster-version.ts';
import { assert } from '#protocol/core/errors.ts';
import type { MemberId } from '#protocol/core/ids.ts';
import { createSubjects, type Subjects } from '#protocol/nats/subjects.ts';
import type { Operation } from '#protocol/znodes/operations.ts';
import type { Actor, Delivery, Subscription } from '../../ports/actor.ts';
import { ClusterFilter } from '../../shared/cluster-filter.ts';
import { type CoordLimits, defaultLimits } from '../config/limits.ts';
import { type CoordTiming, defaultTiming } from '../config/timing.ts';
import { openData } from '../log/open.ts';
import type { Paxos, PaxosOutput, PaxosStatus } from '../paxos/model/contract.ts';
import { encodeQuorumMessage } from '../paxos/model/messages.ts';
import { PeerTransport } from '../peers/peer-transport.ts';
import type { OperationDone } from '../replication/forwarding.ts';
import { InputCoalescer } from '../timing/input-coalescing.ts';
import type { ZnodeState } from '../znodes/model/contract.ts';
import { Applier } from './applier.ts';
import type { Components } from './components.ts';
import { Housekeeper } from './housekeeper.ts';
import { LeaderTracker } from './leader-tracker.ts';
import { describeMember, replyWithState } from './member-state.ts';
import type { CoordOptions, CoordPorts } from './options.ts';
import { PeerDispatcher } from './peer-dispatcher.ts';
import { wireComponents } from './wiring.ts';

/** The components, plus the coordinators that use nearly all of them. */
interface Running extends Components {
  readonly leaderTracker: LeaderTracker;
  readonly applier: Applier;
  readonly dispatcher: PeerDispatcher;
  readonly housekeeper: Housekeeper;
}

export class CoordActor implements Actor {
  private readonly ports: CoordPorts;
  private readonly options: CoordOptions;
  private readonly timing: CoordTiming;
  private readonly limits: CoordLimits;
  private readonly member: MemberId;
  private readonly subjects: Subjects;
  private readonly filter: ClusterFilter;
  private readonly peers: PeerTransport;
  private readonly coalescer = new InputCoalescer();
  private state: ZnodeState | undefined;
  /** Undefined before the start and after the stop. */
  private running: Running | undefined;
  private subscriptions: Subscription[] = [];
  /** Set during shutdown. `done` is called when pending requests are answered, or at `untilMs`. */
  private shutdown: { readonly done: () => void; readonly untilMs: number } | undefined;

  constructor(ports: CoordPorts, options: CoordOptions) {
    const name = `coord-${options.member}`;
    this.filter = new ClusterFilter(ports, { name, digest: options.systemDigest });
    this.ports = {
      ...ports,
      transport: this.filter.wrap(ports.transport),
      bulk: this.filter.wrap(ports.bulk),
    };
    this.options = options;
    this.timing = { ...defaultTiming, ...options.timing };
    this.limits = { ...defaultLimits, ...options.limits };
    this.member = options.member;
    this.subjects = createSubjects(options.cluster);
    this.peers = new PeerTransport(this.ports, this.subjects);
  }

  // ── Start and stop ─────────────────────────────────────────────────────────────────────────────────────────────

  /** Throws WRONG_DATA_DIRECTORY, LOG_DAMAGED, DISK_FAILED. */
  start(): void {
    const { transport, bulk } = this.ports;
    const components = this.connect(this.open());
    this.running = components;
    const receive = (delivery: Delivery) => this.running?.dispatcher.receive(delivery);
    this.subscriptions = [
      transport.subscribe(this.subjects.quorumAll(), receive),
      transport.subscribe(this.subjects.quorumMember(this.member), receive),
      bulk.subscribe(this.subjects.quorumBulk(this.member), receive),
      transport.subscribe(this.subjects.quorumState(), (delivery) =>
        this.handleStateRequest(delivery),
      ),
    ];
    for (const api of components.clientApis) api.start();
    components.quiescence.start();
  }

  private open(): Components {
    const { storage, random, log } = this.ports;
    const { bootstrap, member, clusterId } = this.options;
    const data = openData({
      storage,
      random,
      log,
      member,
      clusterId,
      ...(bootstrap !== undefined && { bootstrap }),
    });
    this.state = data.state;
    // The disk of a member that is still joining has no cluster id yet.
    this.filter.setClusterId(data.identity.clusterId || (clusterId ?? ''));
    return wireComponents(data, {
      ports: this.ports,
      options: this.options,
      timing: this.timing,
      coordLimits: this.limits,
      peers: this.peers,
      subjects: this.subjects,
      nowMs: this.ports.clock.monotonicMs(),
      tree: () => this.tree(),
      countLeaderChanges: () => this.running?.leaderTracker.leaderChanges ?? 0,
      submit: (operation, done) => this.submit(operation, done),
      install: (state) => {
        this.state = state;
        this.components.applier.onTreeReplaced();
      },
      work: {
        tick: (nowMs) => this.tick(this.components, nowMs),
        housekeep: (nowMs) =>
          this.components.housekeeper.run(nowMs, this.components.applier.isCurrent),
      },
      hooks: {
        canQuiesce: (nowMs) =>
          this.shutdown === undefined &&
          this.components.scheduler.isIdle &&
          !this.components.applier.hasMore &&
          this.components.housekeeper.canQuiesce(nowMs, this.components.applier.isCurrent),
        onRoundStarted: (untilMs) => this.components.expiry.deferNextCheck(untilMs),
        onWoken: () => this.components.pings.replyToAll(),
      },
    });
  }

  private connect(components: Components): Running {
    const { ports, member, timing, peers } = this;
    const { observe, systemDigest } = this.options;
    const tree = () => this.tree();
    const leaderTracker = new LeaderTracker(components, ports);
    const applier = new Applier(components, {
      ports,
      timing,
      leaderTracker,
      observe,
      tree,
    });
    const dispatcher = new PeerDispatcher(components, {
      ports,
      member,
      peers,
      filter: this.filter,
      leaderTracker,
      tree,
    });
    const housekeeper = new Housekeeper({
      ports,
      member,
      systemDigest,
      timing,
      initialClusterVersion: this.options.initialClusterVersion ?? LATEST_CLUSTER_VERSION,
      components,
      leaderTracker,
      tree,
      send: (to, message) => dispatcher.sendTo(to, message),
      requestClusterId: () => peers.send('all', { type: 'clusterIdRequest', from: member }),
    });
    return { ...components, leaderTracker, applier, dispatcher, housekeeper };
  }

  private get components(): Running {
    assert(this.running !== undefined, 'the member is not open');
    return this.running;
  }

  /**
   * Graceful shutdown: stops accepting requests and first answers the pending ones, so that their
   * clients learn the outcome.
   */
  stop(done: () => void): void {
    const components = this.running;
    if (components === undefined) {
      done();
      return;
    }
    const untilMs = this.ports.clock.monotonicMs() + this.timing.shutdownTimeoutMs;
    this.shutdown = { done, untilMs };
    components.quiescence.unquiesce();
    for (const api of components.clientApis) api.drain();
  }

  private finishShutdownIfDrained(components: Running): void {
    const { shutdown } = this;
    if (shutdown === undefined) return;
    const isDrained = components.clientApis.every((api) => api.isDrained);
    if (!isDrained && this.ports.clock.monotonicMs() < shutdown.untilMs) return;
    this.tearDown(components);
    shutdown.done();
  }

  private tearDown(components: Running): void {
    components.quiescence.stop();
    components.applier.stop();
    components.scheduler.stop();
    for (const subscription of this.subscriptions) subscription.unsubscribe();
    for (const api of components.clientApis) api.stop();
    components.snapshots.stop();
    components.leaderProbe.stop();
    components.extensionProbe.stop();
    components.groupCommit.reset();
    const { role, leaderBallot } = components.paxos.status();
    // The next leader completes this leader's proposals, and the other members resend what they
    // forwarded.
    if (role === 'leading')
      this.peers.send('all', { type: 'leaving', from: this.member, ballot: leaderBallot });
    components.chart.send({ type: 'STOPPED' });
    this.running = undefined;
  }

  // ── Turns ───────────────────────────────────────────────────────────────────────────────────────────────────

  endTurn(): void {
    const components = this.running;
    if (components === undefined) return;
    this.coalesceInput(components);
    components.membership.endTurn();
    if (components.pings.takeUnreported() || components.reports.isUrgent)
      components.housekeeper.reportSessions();
    components.scheduler.startSlice();
    // Applying a slot or confirming a read can create new work, such as a session's next write. We
    // repeat until there is none, so that this work does not wait for another turn.
    for (let more = true; more;) {
      components.leaderTracker.refresh();
      components.dispatcher.forward();
      this.propose(components);
      components.readIndex.flush(this.ports.clock.monotonicMs());
      more = this.processOutput(components, components.paxos.takeOutput());
    }
    components.dispatcher.confirmSessions();
    const digestReport = components.digestCheck.takeReport();
    if (digestReport !== undefined) this.peers.send('all', digestReport);
    components.leadershipTransfer.endTurn();
    components.quiescence.endTurn();
    components.scheduler.resume();
    for (const api of components.clientApis) api.flush();
    components.scheduler.endTurn();
    this.finishShutdownIfDrained(components);
  }

  /**
   * Many clients send each write separately, and a turn for each costs more than the write. While
   * only such writes arrive, we leave the sockets unread for up to 2 ms, so that the next turn gets
   * a batch. Other work, such as a read, would only be delayed by that.
   */
  private coalesceInput({ outbox, scheduler, readIndex, applier }: Running): void {
    const hasOtherWork =
      scheduler.spendCount > outbox.unsentCount || readIndex.hasUnsent || applier.hasMore;
    const pauseMs = this.coalescer.nextPauseMs(outbox.unsentCount, outbox.size, hasOtherWork);
    // Without a leader, the same writes stay unsent in every turn.
    if (pauseMs > 0 && this.isReady()) this.ports.pauseInput?.(pauseMs);
  }

  /** Handles one output of the Paxos core. Returns whether that may have created new work. */
  private processOutput(components: Running, output: PaxosOutput): boolean {
    // Send first: peers are waiting, and the disk write may block this member.
    for (const { to, message, bulk } of output.messages) {
      const payload = encodeQuorumMessage(message);
      this.peers.sendEncoded(to, payload, bulk);
    }
    if (output.records.length > 0 || output.token !== undefined) {
      components.log.append(output.records, output.token);
      components.log.flush();
    }
    for (const { id, slot } of output.confirmed) components.readIndex.onConfirmed(id, slot);
    for (const id of output.unconfirmed) components.readIndex.onUnconfirmed(id);
    if (output.snapshotWanted !== undefined) {
      components.snapshots.startFetch(output.snapshotWanted.from, this.tree().slot);
    }
    const applied = components.applier.applyDecided(output.decided);
    // The remaining decided slots are applied after the pending messages and timers.
    if (components.applier.hasMore) return false;
    return applied || output.confirmed.length > 0;
  }

  private propose({ paxos, leaderTracker, membership, groupCommit }: Running): void {
    // The fence is a new leader's first entry, which is empty. The state machine skips entries of
    // earlier leaders that come after it, so our own operations wait until it is proposed.
    // Only the leader has `leases`, so a follower proposes nothing.
    const fence = leaderTracker.leases?.fence;
    this.proposeConfiguration(paxos);
    fence?.propose(paxos, this.tree());
    membership.decideRequests();
    if (fence?.isProposed) groupCommit.propose(fence.ballot);
  }

  /**
   * Proposes the bootstrap configuration as the first entry, so that later members learn it from
   * the log.
   */
  private proposeConfiguration(paxos: Paxos): void {
    if (this.tree().slot > 0) return;
    const { role, acceptedUpTo, configuration } = paxos.status();
    if (role !== 'leading' || acceptedUpTo > 0 || paxos.freeSlots() === 0) return;
    paxos.propose({ kind: 'configuration', configuration });
  }

  // ── Operations ──────────────────────────────────────────────────────────────────────────────────────────────

  /** Throws TOO_MANY_REQUESTS, PAYLOAD_TOO_LARGE. */
  private submit(operation: Omit<Operation, 'tag'>, done: OperationDone): void {
    this.components.quiescence.unquiesce();
    this.components.outbox.submit(operation, done);
  }

  // ── Time ────────────────────────────────────────────────────────────────────────────────────────────────────

  private tick(components: Running, nowMs: number): void {
    const { leaderProbe, paxos, ticker, outbox } = components;
    leaderProbe.probeIfSilent(paxos.status(), ticker.time.nowMs, outbox.size > 0);
    components.leadershipTransfer.tick(nowMs);
    components.membership.tick(nowMs);
    // During quiescence the reply to a ping waits until the leader has confirmed the session. If
    // that confirmation is overdue, we reply with what is confirmed so far, or the clients would
    // take us for dead.
    if (nowMs - components.reports.unansweredSinceMs > 2 * this.timing.heartbeatMs)
      components.pings.replyToAll();
    components.housekeeper.expireSessions(nowMs);
  }

  // ── Status queries ──────────────────────────────────────────────────────────────────────────────────────────

  private handleStateRequest(delivery: Delivery): void {
    if (this.running !== undefined)
      replyWithState(this.ports.transport, delivery, () => this.describe());
  }

  /** Requires a started member. */
  describe(): ReturnType<typeof describeMember> {
    const { version } = this.options;
    return {
      ...describeMember(this.member, this.components, this.tree()),
      ...(version && { version }),
    };
  }

  /** Undefined before the start and after the stop. */
  status(): PaxosStatus | undefined {
    return this.running?.paxos.status();
  }

  /**
   * Whether this member leads, or follows or observes a known leader and is not fetching a
   * snapshot.
   */
  isReady(): boolean {
    const components = this.running;
    if (components === undefined || components.snapshots.isFetching) return false;
    const { role, leader } = components.paxos.status();
    const isFollower = role === 'following' || role === 'observing';
    return role === 'leading' || (isFollower && leader !== undefined);
  }

  /** The current tree; also used by the simulation's checkers. */
  tree(): ZnodeState {
    assert(this.state !== undefined, 'the tree is read before the member is open');
    return this.state;
  }

  /** For the simulation: throws InvariantError. */
  invariants(): void {
    this.running?.paxos.invariants();
  }
}
