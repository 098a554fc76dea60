/**
 * Forwards host requests (`mz.host.*`), which the master has authorized, to a supervisor. The
 * supervisors own the keys, ports and processes that these requests need.
 */

import {
  type HostReplies,
  type HostRequestName,
  NO_SUPERVISOR,
} from '#protocol/cluster/host-api.ts';
import { encode } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Subjects } from '#protocol/nats/subjects.ts';
import { type Outcome, RequestMultiplexer } from '../../client/request-multiplexer.ts';
import type { Ports } from '../../ports/actor.ts';
import type { DeferredHandler } from '../../shared/scheduler/handlers.ts';
import type { HostList } from '../state/host-list.ts';

const deadlinesMs = {
  invite: limits.inviteDeadlineMs,
  list: 4_000,
  leave: 4_000,
  rotate: 4_000,
  trust: 4_000,
} as const;

type Deps = Pick<Ports, 'clock' | 'random' | 'transport'> & {
  readonly subjects: Subjects;
  readonly hosts: HostList;
};

export class SupervisorRelay {
  private readonly deps: Deps;
  private requests: RequestMultiplexer | undefined;

  constructor(deps: Deps) {
    this.deps = deps;
  }

  createHandler<Name extends HostRequestName>(
    name: Name,
  ): DeferredHandler<object, HostReplies[Name]> {
    return {
      handle: (request, { respond, refuse }) =>
        this.forward(name, request, (outcome) =>
          outcome.kind === 'reply'
            ? respond(outcome.value as HostReplies[Name])
            : refuse(toError(outcome)),
        ),
    };
  }

  /** A supervisor adds what only it knows, such as the invitations. */
  createListHandler(): DeferredHandler<object, HostReplies['list']> {
    return {
      handle: (_, { respond, refuse }) =>
        this.forward('list', { omitsAgents: true }, (outcome) =>
          outcome.kind === 'reply'
            ? respond(this.addHostList(outcome.value as HostReplies['list']))
            : refuse(toError(outcome)),
        ),
    };
  }

  /** The supervisor's read of the registry may be ahead of this master's watch. */
  private addHostList(reply: HostReplies['list']): HostReplies['list'] {
    const own = this.deps.hosts.list();
    if (reply.hosts.length === 0) return { ...reply, hosts: own };
    const byName = new Map(own.map((host) => [host.name, host]));
    const hosts = reply.hosts.map((host) => ({
      ...host,
      ...byName.get(host.name),
      ...(host.state === 'leaving' && { state: host.state, condition: host.state }),
    }));
    return { ...reply, hosts };
  }

  private forward(
    name: HostRequestName,
    request: { readonly address?: string; readonly omitsAgents?: true },
    done: (outcome: Outcome) => void,
  ): void {
    this.requests ??= new RequestMultiplexer(this.deps);
    // Only the supervisors know which host has a given address, so all of them get the request.
    const subject = this.deps.subjects.supervisors(request.address === undefined ? 'any' : 'all');
    this.requests.request(subject, encode({ name, request }, 'msgpack'), deadlinesMs[name], done);
  }
}

function toError(outcome: Exclude<Outcome, { kind: 'reply' }>): MesozooError {
  if (outcome.kind === 'error') return outcome.error;
  if (outcome.kind === 'timeout')
    return new MesozooError('TIMEOUT', 'no supervisor replied in time');
  return new MesozooError('UNAVAILABLE', NO_SUPERVISOR, { missing: 'supervisor' });
}
