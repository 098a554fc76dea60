/** Answers the requests about hosts that the leading master forwards to the supervisors. */

import type { Delivery, Transport } from '#actors/ports/actor.ts';
import { publishReply } from '#actors/shared/replies.ts';
import type { HostReplies, HostRequest, HostRequestName } from '#protocol/cluster/host-api.ts';
import { decode, encode } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { createSubjects, queues } from '#protocol/nats/subjects.ts';
import { DEFAULT_CLUSTER } from '#runtime/nats/cluster-name.ts';
import type { Reporter } from '../core/reporter.ts';
import type { HostController } from './controller.ts';
import type { Enrollment } from './model/enrollment.ts';

const EMPTY_HOST_LIST: HostReplies['list'] = { hosts: [], invitations: 0 };

export interface HostRequestDeps {
  readonly transport: Transport;
  readonly reporter: Reporter;
  enrollment(): Enrollment | undefined;
  hasController(): boolean;
  loadController(): Promise<HostController>;
  /** Rejects with MISSING_PROGRAM unless an own nats-server is fit to route to an invited host. */
  prepareServer(): Promise<unknown>;
}

export function serveHostRequests(deps: HostRequestDeps): void {
  const { supervisors } = createSubjects(DEFAULT_CLUSTER);
  const receive = (delivery: Delivery) => void handleRequest(deps, delivery);
  deps.transport.subscribe(supervisors('any'), receive, { queue: queues.supervisors });
  deps.transport.subscribe(supervisors('all'), receive);
}

async function handleRequest(deps: HostRequestDeps, { payload, reply }: Delivery): Promise<void> {
  const { transport, reporter } = deps;
  // The leading master has validated and authorized the request.
  const { name, request } = decode(payload).value as {
    name: HostRequestName;
    request: HostRequest<'invite'> &
      HostRequest<'leave'> &
      HostRequest<'rotate'> &
      HostRequest<'trust'> & { omitsAgents?: true };
  };
  if (reply === undefined || isForAnotherHost(deps.enrollment(), request.address)) return;
  // Counted from here, like the master's deadline.
  const timeout = AbortSignal.timeout(limits.invitePackingWaitMs);
  try {
    if (name === 'invite') await deps.prepareServer();
    const isAlone = name === 'list' && !deps.hasController();
    const result = isAlone
      ? EMPTY_HOST_LIST
      : await (await deps.loadController())[name](request, timeout);
    publishReply(transport, reply, encode(result, 'msgpack'));
  } catch (thrown) {
    const isExpected = thrown instanceof MesozooError;
    if (!isExpected) reporter.warn((thrown as Error).stack ?? String(thrown));
    const error = (isExpected ? thrown : new MesozooError('INTERNAL', String(thrown))).toBody();
    publishReply(transport, reply, encode({ error }, 'msgpack'), { error });
  }
}

/**
 * A request with an address goes to every supervisor. If no host has that address, all of them
 * reject it.
 */
function isForAnotherHost(
  enrollment: Enrollment | undefined,
  address: string | undefined,
): boolean {
  if (address === undefined || enrollment === undefined) return false;
  const [addressee] = enrollment.servers.filter((server) => server.address === address);
  return addressee !== undefined && addressee.id !== enrollment.id;
}
