/** `/api/v1`: the Mesos v1 operator API. */

import type { AuditLog } from '#actors/master/auth/audit-log.ts';
import type { HttpReply, HttpResponse } from '#actors/ports/actor.ts';
import type { Caller } from '#actors/shared/auth/caller.ts';
import { requirePermission } from '#actors/shared/auth/caller.ts';
import {
  expecting,
  invalidCall,
  messageResponse,
  negotiateMediaType,
  readCall,
} from '#actors/shared/http/calls.ts';
import { emptyResponse, statusResponse, textResponse } from '#actors/shared/http/responses.ts';
import type { RoutedRequest } from '#actors/shared/http/routes.ts';
import { versionInfo } from '#actors/shared/http/version.ts';
import type { MediaType } from '#protocol/mesos/codec/codec.ts';
import { getDescriptor } from '#protocol/mesos/codec/descriptors.ts';
import {
  LazyMessage,
  type Steps,
  writeLazyMessage,
} from '#protocol/mesos/codec/incremental-writer.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';
import { runAudited } from '../core/authorization.ts';
import type { LeaderContext } from '../core/context.ts';
import type { ResponseSlicer } from '../core/response-slicer.ts';
import { validateResources } from '../validation/resources.ts';
import { flagsView } from '../views/flags.ts';
import { masterInfoView } from '../views/master-info.ts';
import { metricsView } from '../views/metrics.ts';
import { getViewKey } from '../views/redaction.ts';
import { quotaView, roleMessage, rolesView, weightsView } from '../views/roles.ts';
import {
  agentsView,
  buildFromSnapshot,
  executorsView,
  frameworksView,
  operationsView,
  stateView,
  tasksView,
} from '../views/state.ts';
import {
  deactivateAgent,
  drainAgent,
  markAgentGone,
  reactivateAgent,
  tearDown,
} from './decommission.ts';
import { OperatorEvents } from './events.ts';
import {
  maintenanceStatus,
  startMaintenance,
  stopMaintenance,
  updateSchedule,
} from './maintenance.ts';
import {
  createVolumes,
  destroyVolumes,
  growVolume,
  reserve,
  shrinkVolume,
  unreserve,
} from './reservations.ts';
import { removeQuota, setQuota, updateQuota, updateWeights } from './roles.ts';

/** A validated call, which has the field that its type requires. */
type Call = Required<Mesos<'master.Call'>>;
type Read = Extract<Call['type'], `GET_${string}`>;
type ReadHandlers = {
  readonly [Type in Read]: (
    caller: Caller,
  ) => Mesos<'master.Response'>[Lowercase<Type>] | Steps<LazyMessage>;
};
type OtherHandlers = Record<
  Exclude<Call['type'], Read | 'SUBSCRIBE'>,
  (call: Call, principal: string | undefined, caller: Caller) => HttpResponse
>;

/**
 * Calls other than GET_* that change nothing. TEARDOWN is authorized by the framework's owner; all
 * remaining calls are for operators only.
 */
const READ_ONLY_CALLS: readonly Call['type'][] = ['UNKNOWN', 'LIST_FILES', 'READ_FILE'];

export class OperatorApi {
  readonly events: OperatorEvents;
  private readonly audit: AuditLog;
  private readonly slicer: ResponseSlicer;
  private readonly reads: ReadHandlers;
  private readonly others: OtherHandlers;

  constructor(context: LeaderContext, slicer: ResponseSlicer) {
    this.audit = context.leadership.kernel.audit;
    this.slicer = slicer;
    this.events = new OperatorEvents(context.leadership.kernel, slicer);
    this.reads = createReadHandlers(context);
    this.others = createOtherHandlers(context);
  }

  handle(request: RoutedRequest, reply: HttpReply, caller: Caller): void {
    const call = readCall('master.Call', request, reply);
    if (call === undefined) return;
    const error = validateCall(call);
    if (error !== undefined) {
      reply(invalidCall('master.Call', error));
      return;
    }
    const mediaType = negotiateMediaType(request, reply);
    if (mediaType === undefined) return;
    const type = call.type!;
    if (type === 'SUBSCRIBE') this.events.subscribe(mediaType, reply, caller);
    else if (isRead(type)) this.read(type, mediaType, reply, caller);
    else reply(this.change(type, call as Call, request.principal, caller));
  }

  private change(
    type: keyof OtherHandlers,
    call: Call,
    principal: string | undefined,
    caller: Caller,
  ): HttpResponse {
    const execute = () => this.others[type](call, principal, caller);
    if (READ_ONLY_CALLS.includes(type)) return execute();
    const target = JSON.stringify(call[type.toLowerCase() as keyof Call]) ?? '';
    const event = { action: `mesos.${type}`, target, isFrequent: type === 'TEARDOWN' };
    return runAudited(this.audit, caller, event, () => {
      if (type !== 'TEARDOWN') requirePermission(caller, 'operate');
      return execute();
    });
  }

  private read(type: Read, mediaType: MediaType, reply: HttpReply, caller: Caller): void {
    const [field, found] = [type.toLowerCase(), this.reads[type](caller)];
    function* write(steps: Steps<LazyMessage>): Steps<HttpResponse> {
      const message = new LazyMessage({ type, [field]: yield* steps });
      const body = yield* writeLazyMessage(message, 'master.Response', mediaType);
      return { status: 200, contentType: mediaType, body };
    }
    if (found !== undefined && 'next' in found)
      this.slicer.make(`${type} ${mediaType} ${getViewKey(caller)}`, write(found), reply, reply);
    else reply(messageResponse('master.Response', { type, [field]: found }, mediaType));
  }
}

function isRead(type: Call['type']): type is Read {
  return type.startsWith('GET_');
}

function validateCall(call: Mesos<'master.Call'>): string | undefined {
  const field = call.type?.toLowerCase() ?? 'type';
  if (getDescriptor('master.Call').byName.has(field) && !(field in call)) return expecting(field);
  if (field === 'reserve_resources' || field === 'unreserve_resources')
    return validateResources(call[field]?.resources ?? []);
  return undefined;
}

function createReadHandlers(context: LeaderContext): ReadHandlers {
  const { leadership, ports, options, startedAtMs } = context;
  const { kernel } = leadership;
  const pair = <Value>([name, value]: readonly [string, Value]) => ({ name, value });
  return {
    GET_HEALTH: () => ({ healthy: true }),
    GET_VERSION: () => ({ version_info: versionInfo }),
    GET_FLAGS: () => ({ flags: Object.entries(flagsView(context)).map(pair) }),
    GET_LOGGING_LEVEL: () => ({ level: ports.ownProcess?.verbosity() ?? 0 }),
    GET_MASTER: () => ({
      master_info: masterInfoView(options) as Mesos<'MasterInfo'>,
      start_time: startedAtMs / 1000,
      elected_time: leadership.sinceMs / 1000,
    }),
    *GET_METRICS() {
      return new LazyMessage({ metrics: (yield* metricsView(context)).map(pair) });
    },
    GET_STATE: (caller) => buildFromSnapshot(kernel, caller, stateView),
    GET_AGENTS: (caller) => buildFromSnapshot(kernel, caller, agentsView),
    GET_FRAMEWORKS: (caller) => buildFromSnapshot(kernel, caller, frameworksView),
    GET_EXECUTORS: (caller) => buildFromSnapshot(kernel, caller, executorsView),
    GET_OPERATIONS: (caller) => buildFromSnapshot(kernel, caller, operationsView),
    GET_TASKS: (caller) => buildFromSnapshot(kernel, caller, tasksView),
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

function createOtherHandlers({ leadership: { kernel }, ports }: LeaderContext): OtherHandlers {
  return {
    UNKNOWN: () => statusResponse(501),
    // The master serves no files, like a Mesos master without a log directory.
    LIST_FILES: () => textResponse(404, ''),
    READ_FILE: () => textResponse(404, ''),
    SET_LOGGING_LEVEL: ({ set_logging_level: { level, duration } }) => {
      ports.ownProcess?.setVerbosity(level, duration.nanoseconds / 1e6);
      return emptyResponse(200);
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
