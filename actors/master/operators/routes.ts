/** Where the leading master answers operators. */
import type { z } from 'zod';
import { agentRequests } from '../../../protocol/agents/agent-api.ts';
import { volumeRequests } from '../../../protocol/agents/volume-api.ts';
import {
  policyNames,
  policyRequests,
  roleChangeRequests,
  roleRequests,
} from '../../../protocol/cluster/role-api.ts';
import { limits } from '../../../protocol/core/limits.ts';
import { descriptionOf, type Subjects } from '../../../protocol/nats/subjects.ts';
import type { Caller } from '../../shared/auth/caller.ts';
import type { Route } from '../../shared/scheduler/bundled.ts';
import type { Kernel } from '../leadership/kernel.ts';
import type { VolumeKeeper } from '../volumes/volume-keeper.ts';
import type { AgentKeeper } from './agent-keeper.ts';
import type { Operators } from './operators.ts';
import { notesOn, preview } from './preview.ts';

export function routesOfOperators(
  { roles, policy }: Pick<Operators, 'roles' | 'policy'>,
  subjects: Subjects,
): readonly Route[] {
  return [
    ...forOperators(
      route('role.set', subjects.role('set'), roleRequests.set, (request) => roles.set(request)),
      route('role.remove', subjects.role('remove'), roleRequests.remove, ({ role }) =>
        roles.remove(role),
      ),
    ),
    route('role.list', subjects.role('list'), roleRequests.list, (request) => roles.list(request)),
    route('policy.get', subjects.policy('get'), policyRequests.get, () => ({
      ...policy.present,
      policies: policyNames,
    })),
    ...forOperators(
      route('policy.set', subjects.policy('set'), policyRequests.set, (request) =>
        policy.set(request),
      ),
    ),
  ];
}

/** Several changes as one: tried first, then made. */
export function routesOfChanges(kernel: Kernel, subjects: Subjects): readonly Route[] {
  const { roles, policy } = kernel.operators;
  return [
    route('role.preview', subjects.role('preview'), roleChangeRequests.preview, (changes) =>
      preview(kernel, changes),
    ),
    ...forOperators(
      route('role.apply', subjects.role('apply'), roleChangeRequests.apply, (changes) => {
        roles.setAll(changes.roles);
        if (changes.policy !== undefined) policy.set(changes.policy);
        return { notes: notesOn(policy.present.policy, changes) };
      }),
    ),
  ];
}

export function routesOfAgents(keeper: AgentKeeper, subjects: Subjects): readonly Route[] {
  const { agents, drain, undrain, gone, unreserve } = agentRequests;
  return [
    route('cluster.agents', subjects.agents('agents'), agents, (request) => keeper.list(request)),
    ...forOperators(
      route('cluster.drain', subjects.agents('drain'), drain, (request) => keeper.drain(request)),
      route('cluster.undrain', subjects.agents('undrain'), undrain, (request) =>
        keeper.undrain(request),
      ),
      route('cluster.gone', subjects.agents('gone'), gone, (request) => keeper.gone(request)),
      route('cluster.unreserve', subjects.agents('unreserve'), unreserve, (request) =>
        keeper.unreserve(request),
      ),
    ),
  ];
}

export function routesOfVolumes(keeper: VolumeKeeper, subjects: Subjects): readonly Route[] {
  const { create, list, remove } = volumeRequests;
  return [
    route('volume.create', subjects.volume('create'), create, (request, caller) =>
      keeper.create(request, caller),
    ),
    route('volume.list', subjects.volume('list'), list, (request) => keeper.list(request)),
    route('volume.remove', subjects.volume('remove'), remove, (request, caller) =>
      keeper.remove(request, caller),
    ),
  ];
}

export function forOperators(...routes: readonly Route[]): readonly Route[] {
  return routes.map((each) => ({ ...each, isForOperators: true }));
}

/** `answer` throws MesozooError for a refusal. */
export function route<Schema extends z.ZodType>(
  pattern: string,
  subject: string,
  schema: Schema,
  answer: (request: z.output<Schema>, caller: Caller) => object,
): Route {
  return {
    service: 'mesozoo-cluster',
    bytesMax: limits.taskRequestBytes,
    name: pattern.replace('.', '-'),
    subject,
    description: descriptionOf(pattern),
    schema,
    handle: (request, respond, _, caller) => respond(answer(request, caller)),
  };
}
