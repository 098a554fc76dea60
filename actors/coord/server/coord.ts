/**
 * One member of the quorum: joins the Paxos core, the log on disk, the znode tree and the door for clients.
 *
 * A turn gathers what has come in (exchange.ts): operations go to the leader and from there into slots, what the core wants saved
 * goes to the log, what it wants said goes out, and what is decided is applied (applier.ts); then clients are answered.
 */
import { assert } from '../../../protocol/core/errors.ts';
import type { MemberId } from '../../../protocol/core/ids.ts';
import { type Subjects, subjectsOf } from '../../../protocol/nats/subjects.ts';
import type { Operation } from '../../../protocol/znodes/operations.ts';
import type { Actor, Delivery, Subscription } from '../../ports/actor.ts';
import { openData } from '../log/open.ts';
import {
  type CoordBounds,
  type CoordOptions,
  type CoordPorts,
  type CoordTiming,
  defaultBounds,
  defaultTiming,
} from '../options.ts';
import type { Paxos, PaxosOutput, PaxosStatus } from '../paxos/contract.ts';
import { encodeQuorumMessage } from '../paxos/messages.ts';
import { Exchange } from '../peers/exchange.ts';
import { MemberMail } from '../peers/member-mail.ts';
import { Applier } from '../replication/applier.ts';
import type { OperationDone } from '../replication/forwarding.ts';
import { Leadership } from '../replication/leadership.ts';
import type { ZnodeState } from '../znodes/contract.ts';
import { znodeStates } from '../znodes/znodes.ts';
import { assemble } from './assembly.ts';
import type { Components } from './components.ts';
import { Housekeeping } from './housekeeping.ts';
import { answerState, describeMember } from './state-answer.ts';

export type { CoordBounds, CoordOptions, CoordPorts, CoordTiming } from '../options.ts';

/** The parts, and those that need nearly all of them. */
interface Running extends Components {
  readonly leadership: Leadership;
  readonly applier: Applier;
  readonly exchange: Exchange;
  readonly housekeeping: Housekeeping;
}

export class CoordActor implements Actor {
  private readonly ports: CoordPorts;
  private readonly options: CoordOptions;
  private readonly timing: CoordTiming;
  private readonly bounds: CoordBounds;
  private readonly member: MemberId;
  private readonly subjects: Subjects;
  private readonly mail: MemberMail;
  private state: ZnodeState | undefined;
  /** Undefined before the start and after the stop. */
  private running: Running | undefined;
  private subscriptions: Subscription[] = [];
  /** Asked to stop: `done` is called once what is under way is answered, at the latest then. */
  private leaving: { readonly done: () => void; readonly untilMs: number } | undefined;

  constructor(ports: CoordPorts, options: CoordOptions) {
    this.ports = ports;
    this.options = options;
    this.timing = { ...defaultTiming, ...options.timing };
    this.bounds = { ...defaultBounds, ...options.bounds };
    this.member = options.member;
    this.subjects = subjectsOf(options.cluster);
    this.mail = new MemberMail(ports, this.subjects);
  }

  // ── Life ────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Throws WRONG_DATA_DIRECTORY, LOG_DAMAGED, DISK_FAILED. */
  start(): void {
    const { transport, bulk } = this.ports;
    const parts = this.join(this.open());
    this.running = parts;
    const receive = (delivery: Delivery) => this.running?.exchange.receive(delivery.payload);
    this.subscriptions = [
      transport.subscribe(this.subjects.quorumAll(), receive),
      transport.subscribe(this.subjects.quorumMember(this.member), receive),
      bulk.subscribe(this.subjects.quorumBulk(this.member), receive),
      transport.subscribe(this.subjects.quorumState(), (delivery) => this.tellState(delivery)),
    ];
    for (const door of parts.doors) door.start();
    parts.tempo.start();
  }

  private open(): Components {
    const { storage, random, log } = this.ports;
    const { planted, bootstrap, member } = this.options;
    const opened = openData({
      storage,
      random,
      log,
      member,
      znodes: znodeStates,
      ...(bootstrap !== undefined && { bootstrap }),
      ...(planted !== undefined && { planted }),
    });
    this.state = opened.state;
    return assemble({
      ports: this.ports,
      options: this.options,
      opened,
      timing: this.timing,
      bounds: this.bounds,
      mail: this.mail,
      subjects: this.subjects,
      nowMs: this.ports.clock.monotonicMs(),
      tree: () => this.tree(),
      submit: (operation, done) => this.submit(operation, done),
      install: (state) => {
        this.state = state;
        this.parts.applier.treeReplaced();
      },
      work: {
        tick: (nowMs) => this.tick(this.parts, nowMs),
        housekeep: (nowMs) => this.parts.housekeeping.run(nowMs, this.parts.applier.isCurrent),
        isSettled: (nowMs) =>
          this.leaving === undefined &&
          this.parts.housekeeping.isSettled(nowMs, this.parts.applier.isCurrent),
        rests: (untilMs) => this.parts.expiry.rests(untilMs),
        woken: () => this.parts.pings.answer(),
      },
    });
  }

  private join(deps: Components): Running {
    const { ports, member, timing, mail } = this;
    const { observe, planted, systemDigest } = this.options;
    const tree = () => this.tree();
    const leadership = new Leadership(deps, ports);
    const applier = new Applier(deps, { ports, timing, leadership, observe, planted, tree });
    const exchange = new Exchange(deps, { ports, member, mail, leadership });
    const housekeeping = new Housekeeping({
      ports,
      member,
      systemDigest,
      timing,
      deps,
      tree,
      send: (to, message) => exchange.sendTo(to, message),
      askCluster: () => mail.send('all', { type: 'clusterAsked', from: member }),
    });
    return { ...deps, leadership, applier, exchange, housekeeping };
  }

  private get parts(): Running {
    assert(this.running !== undefined, 'the member is not open');
    return this.running;
  }

  /** Nothing new is taken; what is under way is answered first, so that its clients need not wonder what became of it. */
  stop(done: () => void): void {
    const parts = this.running;
    if (parts === undefined) {
      done();
      return;
    }
    const untilMs = this.ports.clock.monotonicMs() + this.timing.leavePatienceMs;
    this.leaving = { done, untilMs };
    parts.tempo.stir();
    for (const door of parts.doors) door.leave();
  }

  private leaveOnceQuiet(parts: Running): void {
    const { leaving } = this;
    if (leaving === undefined) return;
    const isQuiet = parts.doors.every((door) => door.isQuiet);
    if (!isQuiet && this.ports.clock.monotonicMs() < leaving.untilMs) return;
    this.end(parts);
    leaving.done();
  }

  private end(parts: Running): void {
    parts.tempo.stop();
    parts.applier.stop();
    for (const subscription of this.subscriptions) subscription.unsubscribe();
    for (const door of parts.doors) door.stop();
    parts.snapshots.stop();
    parts.leaderWatch.stop();
    parts.proposals.reset();
    const { role, leaderBallot } = parts.paxos.status();
    // What it has proposed is the next leader's to settle; what others have sent, they send again.
    if (role === 'leading')
      this.mail.send('all', { type: 'leaving', from: this.member, ballot: leaderBallot });
    parts.chart.send({ type: 'STOPPED' });
    this.running = undefined;
  }

  // ── Turns ───────────────────────────────────────────────────────────────────────────────────────────────────

  endTurn(): void {
    const parts = this.running;
    if (parts === undefined) return;
    parts.membership.endTurn();
    if (parts.pings.takeNews() || parts.reports.isUrgent) parts.housekeeping.reportSessions();
    for (let more = true; more; ) {
      parts.leadership.follow();
      parts.exchange.forward();
      this.propose(parts);
      parts.confirmations.send(this.ports.clock.monotonicMs());
      more = this.carryOut(parts, parts.paxos.takeOutput());
    }
    const told = parts.agreement.take();
    if (told !== undefined) this.mail.send('all', told);
    parts.succession.endTurn();
    parts.tempo.endTurn();
    for (const door of parts.doors) door.flush();
    this.leaveOnceQuiet(parts);
  }

  /** Says whether what came out may have led to new work. */
  private carryOut(parts: Running, output: PaxosOutput): boolean {
    // First what others wait for: the disk may keep this member waiting.
    for (const { to, message, bulk } of output.messages) {
      const payload = encodeQuorumMessage(message);
      if (to === 'all') this.ports.transport.publish(this.subjects.quorumAll(), payload);
      else if (bulk) this.ports.bulk.publish(this.subjects.quorumBulk(to), payload);
      else this.ports.transport.publish(this.subjects.quorumMember(to), payload);
    }
    if (output.records.length > 0 || output.token !== undefined) {
      parts.log.append(output.records, output.token);
      parts.log.flush();
    }
    for (const { id, slot } of output.confirmed) parts.confirmations.confirmed(id, slot);
    for (const id of output.unconfirmed) parts.confirmations.unconfirmed(id);
    if (output.snapshotWanted !== undefined) {
      parts.snapshots.wanted(output.snapshotWanted.from, this.tree().slot);
    }
    const applied = parts.applier.take(output.decided);
    // The rest of what is decided has its turn after the messages and timers that wait.
    if (parts.applier.hasMore) return false;
    return applied || output.confirmed.length > 0;
  }

  private propose(deps: Components): void {
    this.proposeConfiguration(deps.paxos);
    deps.membership.decideRequests();
    deps.proposals.propose();
  }

  /** The bootstrap's configuration is the first entry, so that whoever joins later learns it like everything else. */
  private proposeConfiguration(paxos: Paxos): void {
    if (this.tree().slot > 0) return;
    const { role, acceptedUpTo, configuration } = paxos.status();
    if (role !== 'leading' || acceptedUpTo > 0 || paxos.room() === 0) return;
    paxos.propose({ kind: 'configuration', configuration });
  }

  // ── Operations ──────────────────────────────────────────────────────────────────────────────────────────────

  /** Throws TOO_MANY_REQUESTS, PAYLOAD_TOO_LARGE. */
  private submit(operation: Omit<Operation, 'tag'>, done: OperationDone): void {
    this.parts.tempo.stir();
    this.parts.outbox.submit(operation, done);
  }

  // ── Time ────────────────────────────────────────────────────────────────────────────────────────────────────

  private tick(parts: Running, nowMs: number): void {
    parts.leaderWatch.look(parts.paxos.status(), parts.tempo.attentiveMs);
    parts.succession.tick(nowMs);
    parts.membership.tick(nowMs);
    if (nowMs - parts.reports.unansweredSinceMs > 2 * this.timing.heartbeatMs) parts.pings.answer();
    if (parts.paxos.status().role === 'leading') parts.housekeeping.expireSessions(nowMs);
  }

  // ── What others ask ─────────────────────────────────────────────────────────────────────────────────────────

  private tellState(delivery: Delivery): void {
    if (this.running !== undefined)
      answerState(this.ports.transport, delivery, () => this.describe());
  }

  /** Of a member that is open. */
  describe(): ReturnType<typeof describeMember> {
    return describeMember(this.member, this.parts, this.tree());
  }

  /** Undefined before the start and after the stop. */
  status(): PaxosStatus | undefined {
    return this.running?.paxos.status();
  }

  /** It leads, or follows or observes one who does, and is not so far behind that it needs a snapshot. */
  isReady(): boolean {
    const parts = this.running;
    if (parts === undefined || parts.snapshots.isFetching) return false;
    const { role, leader } = parts.paxos.status();
    const isFollower = role === 'following' || role === 'observing';
    return role === 'leading' || (isFollower && leader !== undefined);
  }

  /** For the simulation's checkers: the tree as it is. */
  tree(): ZnodeState {
    assert(this.state !== undefined, 'the tree is read before the member is open');
    return this.state;
  }

  /** For the simulation: throws InvariantError. */
  invariants(): void {
    this.running?.paxos.invariants();
  }
}
