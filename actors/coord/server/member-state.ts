/** The reply to `mz.quorum.state`. */

import type { CoordReport } from '#protocol/cluster/health.ts';
import { decode, detectFormat, encode } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { MemberId, Slot } from '#protocol/core/ids.ts';
import { isReplySubject } from '#protocol/nats/subjects.ts';
import type { Delivery, Transport } from '../../ports/actor.ts';
import { publishReply } from '../../shared/replies.ts';
import type { PaxosStatus } from '../paxos/model/contract.ts';
import type { ZnodeState } from '../znodes/model/contract.ts';
import type { Components } from './components.ts';

export interface MemberState extends CoordReport {
  readonly id: MemberId;
  readonly role: PaxosStatus['role'];
  readonly slot: Slot;
}

export function describeMember(
  id: MemberId,
  components: Components,
  state: ZnodeState,
): MemberState & Record<string, unknown> {
  const { paxos, log, nats, outbox, access } = components;
  const status = paxos.status();
  const { members, observers = [] } = status.configuration;
  return {
    id,
    clusterId: log.identity.clusterId,
    role: status.role,
    ballot: status.leaderBallot,
    promised: status.promised,
    leader: status.leader ?? null,
    decidedUpTo: status.decidedUpTo,
    slot: state.slot,
    zxid: state.zxid,
    digest: state.isBetweenSlots ? state.digest() : null,
    nodes: state.nodeCount,
    sessionsHeld: nats.sessionCount,
    operationsWaiting: outbox.size,
    isServing: nats.isSubscribed,
    requiresLogin: access.settings.requiresLogin,
    dataWarning: access.data.findWarning(),
    sessionWarning: access.sessions.findWarning(),
    disk: log.identity.disk,
    members: members.map((member) => member.id),
    observers: observers.map((observer) => observer.id),
    clientAddress: [...members, ...observers]
      .find((server) => server.id === id)
      ?.address?.split(';')[1],
  };
}

/** Replies in the request's encoding. Ignores requests whose reply subject is not an inbox. */
export function replyWithState(
  transport: Transport,
  { reply, payload }: Delivery,
  describe: () => MemberState,
): void {
  if (reply === undefined || !isReplySubject(reply, transport.replyPrefixes)) return;
  try {
    const { format } = decode(payload);
    publishReply(transport, reply, encode(describe(), format));
  } catch (error) {
    if (!(error instanceof MesozooError)) throw error;
    const body = error.toBody();
    publishReply(transport, reply, encode({ error: body }, detectFormat(payload)), { error: body });
  }
}
