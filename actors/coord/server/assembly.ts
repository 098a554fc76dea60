/** Puts a coord together: each part is given what it needs of the others. */

import type { Subjects } from '../../../protocol/nats/subjects.ts';
import type { Operation } from '../../../protocol/znodes/operations.ts';
import { expiryGraceMs, urgentAfterMs } from '../../core/session-margins.ts';
import { NatsDoor } from '../api/nats/door.ts';
import type { Quorum } from '../api/nats/quorum.ts';
import { generousSettings } from '../api/zookeeper/config/settings.ts';
import { Gateway } from '../api/zookeeper/gateway.ts';
import { DigestLog } from '../api/zookeeper/stats/digest-log.ts';
import { reconfigRules } from '../api/zookeeper/wire/reconfig.ts';
import { CoordLog } from '../log/log.ts';
import type { Opened } from '../log/open.ts';
import { Membership } from '../membership/membership.ts';
import type { CoordBounds, CoordOptions, CoordPorts, CoordTiming } from '../options.ts';
import { createPaxos } from '../paxos/core.ts';
import { runCoordinatorChart } from '../paxos/lifecycle.ts';
import { Agreement } from '../peers/agreement.ts';
import { LeaderWatch } from '../peers/leader-watch.ts';
import type { MemberMail } from '../peers/member-mail.ts';
import { ownAddress } from '../peers/own-address.ts';
import { Succession } from '../peers/succession.ts';
import { Confirmations } from '../replication/confirmations.ts';
import { Inbox, messageBytesFor, type OperationDone, Outbox } from '../replication/forwarding.ts';
import { Proposals } from '../replication/proposals.ts';
import { SnapshotKeeper } from '../replication/snapshot-keeper.ts';
import { SessionExpiry } from '../sessions/expiry.ts';
import { MemberSession } from '../sessions/member-session.ts';
import { SessionReports } from '../sessions/session-reports.ts';
import { WaitingPings } from '../sessions/waiting-pings.ts';
import type { ZnodeState } from '../znodes/contract.ts';
import { DIGEST_FORMAT, znodeStates } from '../znodes/znodes.ts';
import type { Components } from './components.ts';
import { Tempo, type TimedWork } from './tempo.ts';

export interface Assembling {
  readonly ports: CoordPorts;
  readonly options: CoordOptions;
  readonly opened: Opened;
  readonly timing: CoordTiming;
  readonly bounds: CoordBounds;
  readonly mail: MemberMail;
  readonly subjects: Subjects;
  readonly nowMs: number;
  /** As it is when it is asked for: another member's may take its place. */
  tree(): ZnodeState;
  /** Throws TOO_MANY_REQUESTS, PAYLOAD_TOO_LARGE. */
  submit(operation: Omit<Operation, 'tag'>, done: OperationDone): void;
  install(state: ZnodeState): void;
  readonly work: TimedWork;
}

export function assemble(assembling: Assembling): Components {
  const { ports, options, opened, timing, bounds, mail, subjects, nowMs } = assembling;
  const { tree, submit, install } = assembling;
  const { storage, random, clock, log: logger } = ports;
  const { planted, member, zookeeper } = options;
  const messageBytesMax = messageBytesFor(ports.transport.maxPayloadBytes);
  const chart = runCoordinatorChart(member, clock, ports.inspection);
  const paxos = createPaxos({
    member,
    recovered: opened.recovered,
    timing,
    lifecycle: chart,
    random: () => random.next(),
    nowMs,
    messageBytesMax,
    slotsInFlightMax: bounds.slotsInFlight,
    keptSlotsMax: bounds.keptSlots,
    valuesOnDisk: { memoryBytesMax: bounds.memoryBytes, read: (slot) => log.read(slot) },
    ...(planted !== undefined && { planted }),
  });
  const log: CoordLog = new CoordLog({
    storage,
    identity: opened.identity,
    segments: opened.segments,
    places: opened.places,
    promised: opened.recovered.promised,
    decidedUpTo: opened.recovered.decidedUpTo,
    segmentBytes: bounds.segmentBytes,
    aheadBytes: bounds.aheadBytes,
    saved: (token) => paxos.saved(token),
  });
  const snapshots = new SnapshotKeeper({
    storage,
    clock,
    logger,
    member,
    log,
    paxos,
    znodes: znodeStates,
    planted,
    bounds,
    timing,
    snapshotSlot: opened.recovered.snapshotSlot,
    snapshotBytes: opened.snapshotBytes,
    messageBytesMax,
    send: (to, message) => mail.sendBulk(to, message),
    install,
  });
  const run = Buffer.from(random.bytes(6)).toString('hex');
  const confirmations = new Confirmations({
    paxos: () => paxos,
    askLeader: (leader, id) => mail.send(leader, { type: 'readIndex', from: member, id }),
    answerMember: (to, id, slot) =>
      mail.send(to, { type: 'readIndexAnswer', from: member, id, slot }),
    firstId: Math.floor(random.next() * 2 ** 48),
    resendMs: timing.resendMs,
  });
  const reports = new SessionReports({
    clock,
    resendMs: timing.resendMs,
    firstId: Math.floor(random.next() * 2 ** 48),
    urgentAfterMs: (id) =>
      urgentAfterMs(
        tree().session(id)?.timeoutMs ?? Number.POSITIVE_INFINITY,
        timing.housekeepingMs,
      ),
  });
  const memberSession = new MemberSession(member, submit, logger);
  const membership = new Membership({
    member,
    disk: opened.identity.disk,
    run,
    clock,
    log: logger,
    paxos,
    address: zookeeper === undefined ? '' : ownAddress(zookeeper),
    tree,
    send: (to, message) => mail.send(to, message),
    weighDown: (silent) => mail.weighDown(silent, member),
  });
  const leaderWatch = new LeaderWatch({
    transport: ports.transport,
    heartbeatMs: timing.heartbeatMs,
    probe: (leader, reply) => mail.send(leader, { type: 'probe', from: member }, reply),
    gone: (ballot) => paxos.leaderGone(ballot),
  });
  const { work } = assembling;
  const tempo = new Tempo(
    { member, clock, timing, paxos, mail, confirmations, reports, leaderWatch, work },
    nowMs,
  );
  const pings = new WaitingPings(reports);
  const quorum: Quorum = {
    member,
    reportIntervalMs: timing.housekeepingMs,
    state: tree,
    submit,
    submitForMember: (body, identities, done) => memberSession.write(body, identities, done),
    confirm: (done) => {
      tempo.stir();
      confirmations.ask(done);
    },
    reconfigure: (wanted, done) => {
      tempo.stir();
      membership.ask(wanted, done);
    },
    hasRoom: () => !outbox.isFull(),
    touch: (session) => {
      tempo.stir();
      reports.touch(session);
    },
    pinged: (session, answer) => {
      if (tempo.isLull && pings.isFull) tempo.stir();
      if (tempo.hasQuietClients && !pings.isFull) pings.add(session, () => answer(tempo.isLull));
      else {
        reports.touch(session);
        answer(false);
      }
    },
    confirmedMs: (session) =>
      planted?.has('own-word-for-majority') ? clock.monotonicMs() : reports.confirmedMs(session),
    isInContact: () =>
      tempo.withoutLeaderMs < timing.contactPatienceMs &&
      reports.isAnswered() &&
      !snapshots.isFetching,
  };
  const digests = new DigestLog();
  const { tcp, http, gss } = ports;
  const gateway =
    tcp === undefined || zookeeper === undefined
      ? undefined
      : new Gateway({
          ...zookeeper,
          tcp,
          http,
          gss,
          clock,
          random,
          log: logger,
          quorum,
          planted,
          facts: () => {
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
              presenceOf: (id) => membership.presenceOf(id),
              lastSnapshot: snapshots.lastSaved,
              digests: digests.entries,
            };
          },
        });
  const nats = new NatsDoor({
    ports,
    quorum,
    subjects,
    run,
    withdrawAfterMs: timing.withdrawAfterMs,
    reconfig: reconfigRules(zookeeper?.settings ?? generousSettings),
  });
  const firstTag = Math.floor(random.next() * 2 ** 32);
  const outbox = new Outbox(member, run, firstTag, messageBytesMax);
  const inbox = new Inbox(planted, messageBytesMax);
  return {
    chart,
    paxos,
    log,
    snapshots,
    outbox,
    digests,
    nats,
    doors: gateway === undefined ? [nats] : [nats, gateway],
    inbox,
    proposals: new Proposals({ paxos, inbox, clock, bounds, timing }),
    confirmations,
    reports,
    agreement: new Agreement({
      member,
      log: logger,
      format: DIGEST_FORMAT,
      members: () => tree().configuration.members.map(({ id }) => id),
    }),
    expiry: new SessionExpiry(
      timing.housekeepingMs * 2 + timing.electionTimeoutMs,
      expiryGraceMs(timing.housekeepingMs, timing.heartbeatMs),
    ),
    memberSession,
    membership,
    leaderWatch,
    tempo,
    pings,
    succession: new Succession({ member, paxos, clock, random, log: logger, mail }),
  };
}
