/** Wiring: constructs the components of a coord and connects them. */

import { computeMessageBytesMax } from '#protocol/nats/payload-sizes.ts';
import type { Subjects } from '#protocol/nats/subjects.ts';
import type { Operation } from '#protocol/znodes/operations.ts';
import { expiryGraceMs, urgentReportAfterMs } from '../../core/session-margins.ts';
import { toMetricFamily } from '../../shared/prometheus.ts';
import { ClientAccess } from '../api/access/client-access.ts';
import { NatsApi } from '../api/nats/nats-api.ts';
import type { Quorum } from '../api/quorum.ts';
import { toSummaryFamily } from '../api/zookeeper/admin/prometheus.ts';
import { developmentDefaults } from '../api/zookeeper/config/settings.ts';
import { Gateway } from '../api/zookeeper/gateway.ts';
import { DigestLog } from '../api/zookeeper/stats/digest-log.ts';
import { LatencySummary } from '../api/zookeeper/stats/latency-summary.ts';
import { reconfigRules } from '../api/zookeeper/wire/reconfig.ts';
import type { CoordLimits } from '../config/limits.ts';
import type { CoordTiming } from '../config/timing.ts';
import { CoordLog } from '../log/log.ts';
import type { OpenedData } from '../log/open.ts';
import { MembershipManager } from '../membership/membership.ts';
import { PaxosCore } from '../paxos/core.ts';
import { runCoordinatorChart } from '../paxos/lifecycle.ts';
import { DigestChecker } from '../peers/digest-check.ts';
import { LeaderProbe } from '../peers/leader-probe.ts';
import { LeadershipTransfer } from '../peers/leadership-transfer.ts';
import type { PeerTransport } from '../peers/peer-transport.ts';
import { type OperationDone, Outbox } from '../replication/forwarding.ts';
import { GroupCommit } from '../replication/group-commit.ts';
import { Inbox } from '../replication/inbox.ts';
import { ReadIndex } from '../replication/read-index.ts';
import { SnapshotManager } from '../replication/snapshot-manager.ts';
import { SessionExpiry } from '../sessions/expiry.ts';
import { ExtensionProbe } from '../sessions/extension-probe.ts';
import { MemberSession } from '../sessions/member-session.ts';
import { PendingPings } from '../sessions/pending-pings.ts';
import { SessionReporter } from '../sessions/session-reporter.ts';
import { Quiescence, type QuiescenceHooks } from '../timing/quiescence.ts';
import { type PeriodicWork, Ticker } from '../timing/ticker.ts';
import { WorkScheduler } from '../timing/work-scheduler.ts';
import { DIGEST_FORMAT } from '../znodes/digest.ts';
import type { ZnodeState } from '../znodes/model/contract.ts';
import type { Components } from './components.ts';
import { collectCoordMetrics, createProbes } from './monitoring.ts';
import type { CoordOptions, CoordPorts } from './options.ts';
import { formatZooCfgAddress, guessOwnAddress } from './own-address.ts';

export interface WiringDeps {
  readonly ports: CoordPorts;
  readonly options: CoordOptions;
  readonly timing: CoordTiming;
  readonly coordLimits: CoordLimits;
  readonly peers: PeerTransport;
  readonly subjects: Subjects;
  readonly nowMs: number;
  /** Returns the current tree. Do not keep it: installing a snapshot replaces it. */
  tree(): ZnodeState;
  /** Throws TOO_MANY_REQUESTS, PAYLOAD_TOO_LARGE. */
  submit(operation: Omit<Operation, 'tag'>, done: OperationDone): void;
  install(state: ZnodeState): void;
  countLeaderChanges(): number;
  readonly work: PeriodicWork;
  readonly hooks: QuiescenceHooks;
}

/** No closure may capture `data`: it has the replayed log segments and the first tree. */
export function wireComponents(data: OpenedData, deps: WiringDeps): Components {
  const { ports, options, timing, coordLimits, peers, subjects, nowMs } = deps;
  const { tree, submit, install } = deps;
  const { storage, random, clock, log: logger } = ports;
  const { member, zookeeper } = options;
  const messageBytesMax = computeMessageBytesMax(ports.transport.maxPayloadBytes);
  const chart = runCoordinatorChart(member, clock, ports.inspection);
  const paxos = new PaxosCore({
    member,
    recovered: data.recovered,
    timing,
    lifecycle: chart,
    random: () => random.next(),
    nowMs,
    messageBytesMax,
    slotsInFlightMax: coordLimits.slotsInFlight,
    keptSlotsMax: coordLimits.keptSlots,
    valuesOnDisk: { memoryBytesMax: coordLimits.memoryBytes, read: (slot) => log.read(slot) },
  });
  // The tree skips entries whose ballot is below the greatest that it has applied. That ballot may
  // be known only from the snapshot, and our own must exceed it.
  paxos.observeBallot(data.state.ballot);
  // ZooKeeper's name, which its dashboards use.
  const syncLatency = new LatencySummary('fsynctime');
  const log: CoordLog = new CoordLog({
    storage,
    identity: data.identity,
    segments: data.segments,
    index: data.index,
    promised: data.recovered.promised,
    decidedUpTo: data.recovered.decidedUpTo,
    segmentBytes: coordLimits.segmentBytes,
    preallocateBytes: coordLimits.preallocateBytes,
    saved: (token) => paxos.saved(token),
    timeSync: () => {
      const startedMs = clock.monotonicMs();
      syncLatency.rotate(startedMs);
      return () => syncLatency.add(clock.monotonicMs() - startedMs);
    },
  });
  const snapshots = new SnapshotManager({
    storage,
    clock,
    logger,
    member,
    log,
    paxos,
    limits: coordLimits,
    timing,
    snapshotSlot: data.recovered.snapshotSlot,
    replayUpTo: data.recovered.decidedUpTo,
    snapshotZxid: data.state.zxid,
    snapshotBytes: data.snapshotBytes,
    messageBytesMax,
    send: (to, message) => peers.sendBulk(to, message),
    install,
  });
  const runId = Buffer.from(random.bytes(6)).toString('hex');
  const readIndex = new ReadIndex({
    paxos: () => paxos,
    sendRequest: (leader, id) => peers.send(leader, { type: 'readIndex', from: member, id }),
    sendReply: (to, id, slot) => peers.send(to, { type: 'readIndexReply', from: member, id, slot }),
    firstId: Math.floor(random.next() * 2 ** 48),
    resendMs: timing.resendMs,
  });
  const reports = new SessionReporter({
    clock,
    resendMs: timing.resendMs,
    firstId: Math.floor(random.next() * 2 ** 48),
    urgentReportAfterMs: (id) =>
      urgentReportAfterMs(
        // Our tree lacks a session that has ended, or whose creation we have not applied yet.
        tree().session(id)?.timeoutMs ?? Number.POSITIVE_INFINITY,
        timing.housekeepingMs,
      ),
  });
  const memberSession = new MemberSession(member, submit, tree, logger);
  const membership = new MembershipManager({
    member,
    disk: data.identity.disk,
    runId,
    clock,
    log: logger,
    paxos,
    address:
      zookeeper === undefined ? '' : (formatZooCfgAddress(zookeeper) ?? guessOwnAddress(zookeeper)),
    tree,
    send: (to, message) => peers.send(to, message),
    evictStalledMember: (silent) => peers.evictStalledMember(silent, member),
    // The leader evicts a silent member by flooding its NATS connection with padding, which can
    // stall a busy NATS server for seconds. On a host that pauses processes, a member is more
    // likely slow than hung, so it gets four times the allowance that elections get.
    allowanceMs: () => 4 * ticker.allowanceMs,
  });
  const leaderProbe = new LeaderProbe({
    transport: ports.transport,
    heartbeatMs: timing.heartbeatMs,
    probe: (leader, reply) => peers.send(leader, { type: 'probe', from: member }, reply),
    onLeaderGone: (ballot) => paxos.onLeaderGone(ballot),
  });
  const { work, hooks } = deps;
  const ticker = new Ticker({ clock, timing, paxos, work }, nowMs);
  const { inspection } = ports;
  const quiescence = new Quiescence(
    {
      member,
      clock,
      inspection,
      timing,
      paxos,
      ticker,
      peers,
      readIndex,
      reports,
      leaderProbe,
      hooks,
    },
    nowMs,
  );
  const pings = new PendingPings(reports);
  const scheduler = new WorkScheduler(clock, coordLimits.workSliceUs);
  const access = new ClientAccess({
    member,
    state: tree,
    systemDigest: options.systemDigest,
    settings: options.access,
    sessionsMax: coordLimits.sessions,
  });
  const quorum: Quorum = {
    member,
    access,
    scheduler,
    reportIntervalMs: timing.housekeepingMs,
    state: tree,
    submit: (operation, done) => access.admit(operation, done, submit),
    submitInParts: (write, done) => {
      quiescence.unquiesce();
      return access.admit(write, done, submitInParts);
    },
    startSession: (session, body, holder, done) =>
      access.admitSession(body, holder, done, (identities, onDone) =>
        memberSession.startSession(session, body, identities, onDone),
      ),
    submitForMember: (body, identities, done) =>
      access.admit({ body, identities }, done, (write, onDone) =>
        memberSession.write(write.body, identities, onDone),
      ),
    readIndex: (done) => {
      quiescence.unquiesce();
      readIndex.request(done);
    },
    reconfigure: (request, done) => {
      quiescence.unquiesce();
      membership.requestReconfig(request, done);
    },
    hasCapacity: () => !outbox.isFull(),
    touch: (session) => {
      quiescence.unquiesce();
      reports.touch(session);
    },
    // A ping's reply normally reports the confirmation of the ping before it. While the quorum is
    // quiescent (idle), clients ping rarely, and that would leave them too short a lease. So during
    // quiescence and just after it, we hold the reply until a majority has confirmed this very
    // ping. With too many reports in flight, quiescence saves nothing, and we end it.
    recordPing: (session, answer) => {
      if (quiescence.isQuiescent && pings.isFull) quiescence.unquiesce();
      if (quiescence.wasRecentlyQuiescent && !pings.isFull)
        pings.add(session, () => answer(quiescence.isQuiescent));
      else {
        reports.touch(session);
        answer(false);
      }
    },
    confirmedMs: (session) => reports.confirmedMs(session),
    // A partitioned member may still hear the leader although the leader does not hear it. So our
    // session reports must be answered too.
    isInContact: () =>
      ticker.withoutLeaderMs < timing.leaderContactTimeoutMs &&
      reports.isAnswered() &&
      !snapshots.isFetching,
  };
  const digests = new DigestLog();
  const { tcp, http, gss } = ports;
  // A coord whose ZooKeeper port is disabled serves clients only over NATS.
  const gateway =
    tcp === undefined || zookeeper === undefined
      ? undefined
      : new Gateway({
          ...zookeeper,
          systemDigest: options.systemDigest,
          tcp,
          http,
          gss,
          clock,
          random,
          log: logger,
          quorum,
          probes: () => createProbes({ paxos, membership, nats }),
          metrics: () => {
            syncLatency.rotate(clock.monotonicMs());
            const metrics = collectCoordMetrics(
              { paxos, membership, nats },
              tree(),
              deps.countLeaderChanges(),
            );
            return [
              ...metrics.map((each) => toMetricFamily(each)),
              toSummaryFamily(syncLatency.report()),
            ];
          },
          memberInfo: () => {
            const { role, leader, configuration } = paxos.status();
            const members = configuration.members.map(({ id }) => id);
            const observers = (configuration.observers ?? []).map(({ id }) => id);
            return {
              role,
              leader,
              members,
              observers,
              files: storage.list(),
              isCatchingUp: leader !== undefined && !memberSession.isOpen,
              peerStatus: (id) => membership.getPresence(id),
              lastSnapshot: snapshots.lastSaved,
              digests: digests.entries,
            };
          },
        });
  const nats = new NatsApi({
    ports,
    quorum,
    subjects,
    run: runId,
    systemDigest: options.systemDigest,
    withdrawAfterMs: timing.withdrawAfterMs,
    reconfig: reconfigRules(zookeeper?.settings ?? developmentDefaults),
  });
  const firstTag = Math.floor(random.next() * 2 ** 32);
  const outbox = new Outbox(member, runId, firstTag, messageBytesMax);
  const submitInParts = outbox.submitInParts.bind(outbox);
  const inbox = new Inbox(messageBytesMax);
  const expiry: SessionExpiry = new SessionExpiry(
    2 * timing.heartbeatMs,
    expiryGraceMs(timing.housekeepingMs),
    (session, step) => extensionProbe.send(session, step),
  );
  const extensionProbe = new ExtensionProbe(ports.transport, subjects, (session, step) =>
    expiry.onExtensionDeclined(session, step),
  );
  return {
    chart,
    paxos,
    log,
    snapshots,
    outbox,
    digests,
    nats,
    access,
    clientApis: gateway === undefined ? [nats] : [nats, gateway],
    inbox,
    groupCommit: new GroupCommit({ paxos, inbox, clock, coordLimits, timing }),
    readIndex,
    reports,
    digestCheck: new DigestChecker({
      member,
      log: logger,
      format: DIGEST_FORMAT,
      members: () => tree().configuration.members.map(({ id }) => id),
    }),
    expiry,
    extensionProbe,
    memberSession,
    membership,
    leaderProbe,
    ticker,
    scheduler,
    quiescence,
    pings,
    leadershipTransfer: new LeadershipTransfer({
      member,
      paxos,
      clock,
      random,
      log: logger,
      peers,
    }),
  };
}
