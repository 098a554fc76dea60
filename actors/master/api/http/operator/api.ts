/** `/api/v1`: the calls of operators. */

import type { MediaType } from '../../../../../protocol/mesos/codec/codec.ts';
import { Long, type Steps, writeLong } from '../../../../../protocol/mesos/codec/long-messages.ts';
import { shapeOf } from '../../../../../protocol/mesos/codec/shapes.ts';
import type { Mesos } from '../../../../../protocol/mesos/messages.ts';
import type { HttpAnswer, HttpReply } from '../../../../ports/actor.ts';
import type { Caller } from '../../../../shared/auth/caller.ts';
import { demand } from '../../../../shared/auth/caller.ts';
import { emptyAnswer, statusAnswer, textAnswer } from '../../../../shared/http/answers.ts';
import {
  acceptedType,
  expecting,
  invalidCall,
  messageAnswer,
  readCall,
} from '../../../../shared/http/calls.ts';
import type { RoutedRequest } from '../../../../shared/http/routes.ts';
import { versionInfo } from '../../../../shared/http/version.ts';
import type { Audit } from '../../../auth/audit.ts';
import type { LeaderContext } from '../contract.ts';
import { audited } from '../judging.ts';
import { formProblem } from '../scheduler/resource-problems.ts';
import type { Slices } from '../slices.ts';
import { flagsView } from '../views/flags.ts';
import { masterInfoView } from '../views/master-info.ts';
import { metricsView } from '../views/metrics.ts';
import { quotaView, roleMessage, rolesView, weightsView } from '../views/roles.ts';
import {
  agentsView,
  executorsView,
  frameworksView,
  ofSnapshot,
  operationsView,
  stateView,
  tasksView,
} from '../views/state.ts';
import { sightOf } from '../views/withheld.ts';
import { OperatorEvents } from './events.ts';
import {
  maintenanceStatus,
  startMaintenance,
  stopMaintenance,
  updateSchedule,
} from './maintenance.ts';
import {
  deactivateAgent,
  drainAgent,
  markAgentGone,
  reactivateAgent,
  tearDown,
} from './members.ts';
import {
  createVolumes,
  destroyVolumes,
  growVolume,
  reserve,
  shrinkVolume,
  unreserve,
} from './reservations.ts';
import { removeQuota, setQuota, updateQuota, updateWeights } from './roles.ts';

/** It has the field that its type needs. */
type Call = Required<Mesos<'master.Call'>>;
type Read = Extract<Call['type'], `GET_${string}`>;
type Reads = {
  readonly [Type in Read]: (
    caller: Caller,
  ) => Mesos<'master.Response'>[Lowercase<Type>] | Steps<Long>;
};
type Others = Record<
  Exclude<Call['type'], Read | 'SUBSCRIBE'>,
  (call: Call, principal: string | undefined, caller: Caller) => HttpAnswer
>;

/** Of the others. Whose framework it is decides about TEARDOWN; the rest is for operators. */
const CHANGE_NOTHING: readonly Call['type'][] = ['UNKNOWN', 'LIST_FILES', 'READ_FILE'];

export class OperatorApi {
  readonly events: OperatorEvents;
  private readonly audit: Audit;
  private readonly slices: Slices;
  private readonly reads: Reads;
  private readonly others: Others;

  constructor(context: LeaderContext, slices: Slices) {
    this.audit = context.term.kernel.audit;
    this.slices = slices;
    this.events = new OperatorEvents(context.term.kernel, slices);
    this.reads = readsOf(context);
    this.others = othersOf(context);
  }

  handle(request: RoutedRequest, reply: HttpReply, caller: Caller): void {
    const call = readCall('master.Call', request, reply);
    if (call === undefined) return;
    const problem = problemOf(call);
    if (problem !== undefined) {
      reply(invalidCall('master.Call', problem));
      return;
    }
    const mediaType = acceptedType(request, reply);
    if (mediaType === undefined) return;
    const type = call.type!;
    if (type === 'SUBSCRIBE') this.events.subscribe(mediaType, reply, caller);
    else if (isRead(type)) this.read(type, mediaType, reply, caller);
    else reply(this.change(type, call as Call, request.principal, caller));
  }

  private change(
    type: keyof Others,
    call: Call,
    principal: string | undefined,
    caller: Caller,
  ): HttpAnswer {
    const carryOut = () => this.others[type](call, principal, caller);
    if (CHANGE_NOTHING.includes(type)) return carryOut();
    const target = JSON.stringify(call[type.toLowerCase() as keyof Call]) ?? '';
    const deed = { what: `mesos.${type}`, target, isFrequent: type === 'TEARDOWN' };
    return audited(this.audit, caller, deed, () => {
      if (type !== 'TEARDOWN') demand(caller, 'operate');
      return carryOut();
    });
  }

  private read(type: Read, mediaType: MediaType, reply: HttpReply, caller: Caller): void {
    const [field, found] = [type.toLowerCase(), this.reads[type](caller)];
    function* write(steps: Steps<Long>): Steps<HttpAnswer> {
      const message = new Long({ type, [field]: yield* steps });
      const body = yield* writeLong(message, 'master.Response', mediaType);
      return { status: 200, contentType: mediaType, body };
    }
    if (found !== undefined && 'next' in found)
      this.slices.make(`${type} ${mediaType} ${sightOf(caller)}`, write(found), reply, reply);
    else reply(messageAnswer('master.Response', { type, [field]: found }, mediaType));
  }
}

function isRead(type: Call['type']): type is Read {
  return type.startsWith('GET_');
}

function problemOf(call: Mesos<'master.Call'>): string | undefined {
  const field = call.type?.toLowerCase() ?? 'type';
  if (shapeOf('master.Call').byName.has(field) && !(field in call)) return expecting(field);
  if (field === 'reserve_resources' || field === 'unreserve_resources')
    return formProblem(call[field]?.resources ?? []);
  return undefined;
}

function readsOf(context: LeaderContext): Reads {
  const { term, ports, options, startedAtMs } = context;
  const { kernel } = term;
  const pair = <Value>([name, value]: readonly [string, Value]) => ({ name, value });
  return {
    GET_HEALTH: () => ({ healthy: true }),
    GET_VERSION: () => ({ version_info: versionInfo }),
    GET_FLAGS: () => ({ flags: Object.entries(flagsView(context)).map(pair) }),
    GET_LOGGING_LEVEL: () => ({ level: ports.ownProcess?.verbosity() ?? 0 }),
    GET_MASTER: () => ({
      master_info: masterInfoView(options) as Mesos<'MasterInfo'>,
      start_time: startedAtMs / 1000,
      elected_time: term.sinceMs / 1000,
    }),
    *GET_METRICS() {
      return new Long({ metrics: (yield* metricsView(context)).map(pair) });
    },
    GET_STATE: (caller) => ofSnapshot(kernel, caller, stateView),
    GET_AGENTS: (caller) => ofSnapshot(kernel, caller, agentsView),
    GET_FRAMEWORKS: (caller) => ofSnapshot(kernel, caller, frameworksView),
    GET_EXECUTORS: (caller) => ofSnapshot(kernel, caller, executorsView),
    GET_OPERATIONS: (caller) => ofSnapshot(kernel, caller, operationsView),
    GET_TASKS: (caller) => ofSnapshot(kernel, caller, tasksView),
    GET_ROLES: () => rolesView(kernel, roleMessage),
    GET_WEIGHTS: () => {
      const weight_infos = weightsView(kernel);
      return weight_infos.length === 0 ? undefined : { weight_infos };
    },
    GET_QUOTA: () => ({ status: quotaView(kernel) }),
    GET_MAINTENANCE_STATUS: () => ({ status: maintenanceStatus(kernel) }),
    GET_MAINTENANCE_SCHEDULE: () => ({ schedule: { windows: kernel.schedule.windows } }),
  };
}

function othersOf({ term: { kernel }, ports }: LeaderContext): Others {
  return {
    UNKNOWN: () => statusAnswer(501),
    // A master shows no files, as that of Mesos without a log directory.
    LIST_FILES: () => textAnswer(404, ''),
    READ_FILE: () => textAnswer(404, ''),
    SET_LOGGING_LEVEL: ({ set_logging_level: { level, duration } }) => {
      ports.ownProcess?.setVerbosity(level, duration.nanoseconds / 1e6);
      return emptyAnswer(200);
    },
    UPDATE_WEIGHTS: (call) => updateWeights(kernel, call.update_weights.weight_infos),
    UPDATE_QUOTA: (call) => updateQuota(kernel, call.update_quota),
    SET_QUOTA: (call) => setQuota(kernel, call.set_quota.quota_request),
    REMOVE_QUOTA: (call) => removeQuota(kernel, call.remove_quota.role),
    RESERVE_RESOURCES: (call, principal) => reserve(kernel, call.reserve_resources, principal),
    UNRESERVE_RESOURCES: (call) => unreserve(kernel, call.unreserve_resources),
    CREATE_VOLUMES: (call, principal) => createVolumes(kernel, call.create_volumes, principal),
    DESTROY_VOLUMES: (call) => destroyVolumes(kernel, call.destroy_volumes),
    GROW_VOLUME: (call) => growVolume(kernel, call.grow_volume),
    SHRINK_VOLUME: (call) => shrinkVolume(kernel, call.shrink_volume),
    UPDATE_MAINTENANCE_SCHEDULE: (call) =>
      updateSchedule(kernel, call.update_maintenance_schedule.schedule),
    START_MAINTENANCE: (call) => startMaintenance(kernel, call.start_maintenance.machines),
    STOP_MAINTENANCE: (call) => stopMaintenance(kernel, call.stop_maintenance.machines),
    DRAIN_AGENT: (call) => drainAgent(kernel, call.drain_agent),
    DEACTIVATE_AGENT: (call) => deactivateAgent(kernel, call.deactivate_agent),
    REACTIVATE_AGENT: (call) => reactivateAgent(kernel, call.reactivate_agent),
    MARK_AGENT_GONE: (call) => markAgentGone(kernel, call.mark_agent_gone),
    TEARDOWN: (call, _, caller) => tearDown(kernel, call.teardown.framework_id.value, caller),
  };
}
