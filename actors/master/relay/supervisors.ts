/** Requests about machines. The master judges who may ask; a supervisor, which has keys, ports and processes, answers. */

import type { HostReplies, HostRequestName } from '../../../protocol/cluster/host-api.ts';
import { encode } from '../../../protocol/core/codec.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { limits } from '../../../protocol/core/limits.ts';
import type { Subjects } from '../../../protocol/nats/subjects.ts';
import { type Outcome, RequestMultiplexer } from '../../client/request-multiplexer.ts';
import type { Ports } from '../../ports/actor.ts';
import type { DeferredHandler } from '../../shared/scheduler/handlers.ts';

const deadlinesMs = { invite: limits.inviteDeadlineMs, list: 4_000, leave: 4_000 } as const;

type Deps = Pick<Ports, 'clock' | 'random' | 'transport'> & { readonly subjects: Subjects };

export class Supervisors {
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
        this.ask(name, request, (outcome) =>
          outcome.kind === 'reply'
            ? respond(outcome.value as HostReplies[Name])
            : refuse(errorOf(outcome)),
        ),
    };
  }

  end(): void {
    this.requests?.close();
  }

  private ask(
    name: HostRequestName,
    request: { readonly address?: string },
    done: (outcome: Outcome) => void,
  ): void {
    this.requests ??= new RequestMultiplexer(this.deps);
    // Which machine has an address, only they know.
    const subject = this.deps.subjects.supervisors(request.address === undefined ? 'any' : 'all');
    this.requests.request(subject, encode({ name, request }, 'msgpack'), deadlinesMs[name], done);
  }
}

function errorOf(outcome: Exclude<Outcome, { kind: 'reply' }>): MesozooError {
  if (outcome.kind === 'error') return outcome.error;
  if (outcome.kind === 'timeout') return new MesozooError('TIMEOUT', 'no supervisor has answered');
  return new MesozooError(
    'UNAVAILABLE',
    'no supervisor listens: machines are kept by a cluster that runs under "mesozoo up"',
  );
}
