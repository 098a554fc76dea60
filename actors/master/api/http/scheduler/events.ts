/**
 * Translates kernel events into Mesos scheduler events, according to the framework's capabilities.
 */

import { supportsState } from '#actors/master/launches/status-sender.ts';
import type { Cause, NamedAgent, OfferError } from '#actors/master/model/causes.ts';
import type { Framework } from '#actors/master/model/framework.ts';
import { limits } from '#protocol/core/limits.ts';
import type { FrameworkEvent, TaskStatus } from '#protocol/frameworks/framework-events.ts';
import type { OperationStatus } from '#protocol/frameworks/operation-api.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';
import {
  formatMesosResources,
  sortPortsFirst,
  toMesosRole,
} from '#protocol/mesos/resource-format.ts';
import { toWireStatus } from '#protocol/mesos/status-format.ts';
import {
  fromMesos,
  omitRevocable,
  splitByReservation,
  toMesos,
  toRevocableCpus,
} from '#protocol/resources/mesos-resources.ts';
import type { LeaderContext } from '../core/context.ts';
import { masterInfoView } from '../views/master-info.ts';
import { agentUrl, formatOffer, formatResources } from '../views/offer.ts';

export const HEARTBEAT_SECONDS = 15;

export function translateEvent(
  { options, leadership }: LeaderContext,
  framework: Framework,
  event: FrameworkEvent,
  cause: Cause | undefined,
): Mesos<'scheduler.Event'> {
  switch (event.type) {
    case 'SUBSCRIBED': {
      const subscribed = {
        framework_id: event.subscribed.framework_id,
        heartbeat_interval_seconds: HEARTBEAT_SECONDS,
        master_info: masterInfoView(options),
      };
      return { type: event.type, subscribed };
    }
    case 'OFFERS': {
      const offers = event.offers.offers.map((offer) =>
        formatOffer(leadership.kernel, offer, framework),
      );
      return { type: event.type, offers: { offers } };
    }
    case 'INVERSE_OFFERS': {
      const inverse_offers = event.inverse_offers.inverse_offers.map((offer) => ({
        ...offer,
        url: agentUrl(leadership.kernel, offer),
      }));
      return { type: event.type, inverse_offers: { inverse_offers } };
    }
    case 'UPDATE':
      return {
        type: event.type,
        update: { status: taskStatus(framework, event.update.status, cause) },
      };
    case 'UPDATE_OPERATION_STATUS': {
      const status = operationStatus(framework, event.update_operation_status.status, cause);
      return { type: event.type, update_operation_status: { status } };
    }
    default:
      return event;
  }
}

const unknownTasks = {
  none: ['TASK_UNKNOWN', 'Task is unknown'],
  unknown: ['TASK_UNKNOWN', 'Task is unknown'],
  known: ['TASK_GONE', 'Task is unknown to the agent'],
  gone: ['TASK_GONE_BY_OPERATOR', 'Task is gone'],
} as const satisfies Record<NamedAgent, unknown>;

function taskStatus(
  framework: Framework,
  internal: TaskStatus,
  cause: Cause | undefined,
): Mesos<'TaskStatus'> {
  const isPartitionAware = framework.hasCapability('PARTITION_AWARE');
  const inForm = (status: TaskStatus) =>
    toWireStatus(status, isPartitionAware) as Mesos<'TaskStatus'>;
  // Only a reply to a reconciliation or the rejection of a launch has a cause.
  if (cause === undefined) return inForm(internal);
  if (cause.kind === 'unknown') {
    const [state, text] = unknownTasks[cause.agent];
    return {
      ...inForm(internal),
      ...(isPartitionAware && { state }),
      message: `Reconciliation: ${text}`,
    };
  }
  if (cause.kind === 'latest') {
    // A reconciliation reply must not overtake unacknowledged updates.
    const latest = cause.unacknowledged ?? internal.state;
    // TASK_KILLING and TASK_UNREACHABLE are shown only to a framework with the capability.
    const state = supportsState(framework, latest) ? latest : 'TASK_RUNNING';
    const launch = framework.launches.get(internal.task_id.value);
    const executor_id = launch?.membership && internal.executor_id;
    // A custom executor runs its tasks' checks itself.
    const { healthy, check_status } = launch?.history?.at(-1) ?? {};
    return {
      ...inForm({ healthy, check_status, ...internal, state }),
      executor_id,
      message: 'Reconciliation: Latest task state',
    };
  }
  const text =
    refusalText(cause, internal.reason === 'REASON_TASK_GROUP_INVALID') ?? internal.message;
  return { ...inForm(internal), message: text?.slice(0, limits.mesosExcerptLength) };
}

function refusalText(cause: Cause, isGroup: boolean): string | undefined {
  if (isOfferError(cause)) return `Task launched with invalid offers: ${offersText(cause)}`;
  const which = isGroup && 'taskId' in cause ? `Task '${cause.taskId}' is invalid: ` : '';
  switch (cause.kind) {
    case 'taskTwice':
      return `${which}Task has duplicate ID: ${cause.taskId}`;
    case 'wrongAgent':
      return `${which}Task uses invalid agent ${cause.named} while agent ${cause.expected} is expected`;
    case 'executorDiffers':
      return 'ExecutorInfo is not compatible with existing ExecutorInfo with same ExecutorID.';
    case 'tooMuch': {
      const { wanted: requested, offered } = amountsText(cause);
      const who = isGroup ? 'task group and its executor are' : 'task and its executor is';
      return `Total resources ${requested} required by ${who} more than available ${offered}`;
    }
    default:
      return undefined;
  }
}

const unknownOperations: Record<NamedAgent, string> = {
  none: "Operation is unknown and no 'agent_id' was provided",
  unknown: 'Both operation and agent are unknown',
  known: 'Operation is unknown',
  gone: 'Agent marked gone by operator',
};

function operationStatus(
  framework: Framework,
  internal: OperationStatus,
  cause: Cause | undefined,
): Mesos<'OperationStatus'> {
  const { converted_resources: converted, role } = internal;
  const isGone = cause?.kind === 'unknown' && cause.agent === 'gone';
  return {
    ...internal,
    state: isGone ? 'OPERATION_GONE_BY_OPERATOR' : internal.state,
    message: (cause && operationText(cause)) ?? internal.message,
    converted_resources: converted && formatResources(converted, role!, framework),
  };
}

function operationText(cause: Cause): string | undefined {
  if (isOfferError(cause)) return `Operation attempted with invalid offers: ${offersText(cause)}`;
  switch (cause.kind) {
    case 'unknown':
      return `Reconciliation: ${unknownOperations[cause.agent]}`;
    case 'volumeTwice':
      return `Persistence ID '${cause.name}' is not unique`;
    case 'noVolume':
      return 'Persistent volumes not found';
    case 'wrongRole':
      return `A reserve operation was attempted for a resource with role '${cause.named}', but the resource was allocated to role '${toMesosRole(cause.expected)}'`;
    case 'tooMuch': {
      const { wanted: requested, offered } = amountsText(cause);
      return `${offered} does not contain ${requested}`.slice(0, limits.mesosExcerptLength);
    }
    default:
      return undefined;
  }
}

function isOfferError(cause: Cause): cause is OfferError {
  return cause.kind === 'noOffers' || 'offerId' in cause;
}

function offersText(error: OfferError): string {
  switch (error.kind) {
    case 'noOffers':
      return 'No offers specified';
    case 'offerTwice':
      return `Duplicate offer ${error.offerId} in offer list`;
    case 'offerVoid':
      return `Offer ${error.offerId.slice(0, 255)} is no longer valid`;
    case 'twoAgents':
      return `Aggregated offers must belong to one single agent. Offer ${error.offerId} uses agent ${error.actual} and agent ${error.first}`;
    case 'twoRoles':
      // The unbalanced quotes are copied from Mesos.
      return `Aggregated offers must be allocated to the same role. Offer ${error.offerId} uses role '${toMesosRole(error.actual)} but another is using role '${toMesosRole(error.first)}`;
  }
}

function amountsText({ wanted: requested, offered, role }: Extract<Cause, { kind: 'tooMuch' }>) {
  const { common, reserved } = splitByReservation(omitRevocable(requested));
  const revocable = toRevocableCpus(fromMesos(requested.filter((one) => one.revocable)).cpus);
  const parts = [...reserved.values()].flatMap((one) => toMesos(one.resources, one.reservation));
  return {
    wanted: formatMesosResources([...revocable, ...toMesos(common), ...parts], role),
    offered: formatMesosResources(sortPortsFirst(offered), role),
  };
}
