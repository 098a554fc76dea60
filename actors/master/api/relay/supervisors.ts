/** Requests about machines. The master judges who may ask; a supervisor, which has keys, ports and processes, answers. */

import {
  type MachineRequestName,
  machineRequests,
} from '../../../../protocol/cluster/machine-api.ts';
import { encode } from '../../../../protocol/core/codec.ts';
import { MesozooError } from '../../../../protocol/core/errors.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import { descriptionOf, type Subjects } from '../../../../protocol/nats/subjects.ts';
import { type Outcome, Requests } from '../../../client/requests.ts';
import type { Ports } from '../../../ports/actor.ts';
import type { Route } from '../../../shared/scheduler/bundled.ts';

const deadlinesMs = { invite: limits.inviteDeadlineMs, list: 4_000, leave: 4_000 } as const;

type Deps = Pick<Ports, 'clock' | 'random' | 'transport'> & { readonly subjects: Subjects };

export class Supervisors {
  private readonly deps: Deps;
  private requests: Requests | undefined;

  constructor(deps: Deps) {
    this.deps = deps;
  }

  routes(): readonly Route[] {
    return (['invite', 'list', 'leave'] as const).map((name) => ({
      service: 'mesozoo-cluster',
      bytesMax: limits.taskRequestBytes,
      name: `machine-${name}`,
      subject: this.deps.subjects.machine(name),
      description: descriptionOf(`machine.${name}`),
      schema: machineRequests[name],
      isForOperators: name !== 'list',
      handle: (request, respond, refuse) =>
        this.ask(name, request, (outcome) =>
          outcome.kind === 'reply' ? respond(outcome.value) : refuse(errorOf(outcome)),
        ),
    }));
  }

  end(): void {
    this.requests?.close();
  }

  private ask(
    name: MachineRequestName,
    request: { readonly address?: string },
    done: (outcome: Outcome) => void,
  ): void {
    this.requests ??= new Requests(this.deps);
    // Which machine has an address, only they know.
    const subject = this.deps.subjects.supervisors(request.address === undefined ? 'any' : 'all');
    this.requests.ask(subject, encode({ name, request }, 'msgpack'), deadlinesMs[name], done);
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
