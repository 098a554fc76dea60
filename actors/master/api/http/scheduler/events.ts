/** Events of the kernel as a framework of Mesos expects them, by its capabilities. */

import { limits } from '../../../../../protocol/core/limits.ts';
import type {
  FrameworkEvent,
  TaskStatus,
} from '../../../../../protocol/frameworks/framework-api.ts';
import type { OperationStatus } from '../../../../../protocol/frameworks/operation-api.ts';
import type { Mesos } from '../../../../../protocol/mesos/messages.ts';
import {
  mesosRole,
  portsFirst,
  resourcesText,
} from '../../../../../protocol/mesos/resource-forms.ts';
import { statusInForm } from '../../../../../protocol/mesos/status-form.ts';
import { partsOf, toMesos } from '../../../../../protocol/resources/entries.ts';
import type { Cause, NamedAgent, OfferProblem } from '../../../frameworks/causes.ts';
import type { Framework } from '../../../frameworks/framework.ts';
import { understands } from '../../../launches/statuses.ts';
import type { LeaderContext } from '../contract.ts';
import { masterInfoView } from '../views/master-info.ts';
import { agentUrl, offerFor, resourcesFor } from '../views/offer.ts';

export const HEARTBEAT_SECONDS = 15;

export function translateEvent(
  { options, term }: LeaderContext,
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
      const offers = event.offers.offers.map((offer) => offerFor(term.kernel, offer, framework));
      return { type: event.type, offers: { offers } };
    }
    case 'INVERSE_OFFERS': {
      const inverse_offers = event.inverse_offers.inverse_offers.map((offer) => ({
        ...offer,
        url: agentUrl(term.kernel, offer),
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
  ours: TaskStatus,
  cause: Cause | undefined,
): Mesos<'TaskStatus'> {
  const isPartitionAware = framework.hasCapability('PARTITION_AWARE');
  const inForm = (status: TaskStatus) =>
    statusInForm(status, isPartitionAware) as Mesos<'TaskStatus'>;
  if (cause === undefined) return inForm(ours);
  if (cause.kind === 'unknown') {
    const [state, text] = unknownTasks[cause.agent];
    return {
      ...inForm(ours),
      ...(isPartitionAware && { state }),
      message: `Reconciliation: ${text}`,
    };
  }
  if (cause.kind === 'latest') {
    // The answer does not overtake the updates that wait.
    const latest = cause.unacknowledged ?? ours.state;
    const state = understands(framework, latest) ? latest : 'TASK_RUNNING';
    const launch = framework.launches.get(ours.task_id.value);
    const executor_id = launch?.membership && ours.executor_id;
    // A custom executor checks its tasks itself.
    const { healthy, check_status } = launch?.history?.at(-1) ?? {};
    return {
      ...inForm({ healthy, check_status, ...ours, state }),
      executor_id,
      message: 'Reconciliation: Latest task state',
    };
  }
  const text = refusalText(cause, ours.reason === 'REASON_TASK_GROUP_INVALID') ?? ours.message;
  return { ...inForm(ours), message: text?.slice(0, limits.mesosExcerptLength) };
}

function refusalText(cause: Cause, isGroup: boolean): string | undefined {
  if (isOfOffers(cause)) return `Task launched with invalid offers: ${offersText(cause)}`;
  const which = isGroup && 'taskId' in cause ? `Task '${cause.taskId}' is invalid: ` : '';
  switch (cause.kind) {
    case 'taskTwice':
      return `${which}Task has duplicate ID: ${cause.taskId}`;
    case 'wrongAgent':
      return `${which}Task uses invalid agent ${cause.named} while agent ${cause.expected} is expected`;
    case 'executorDiffers':
      return 'ExecutorInfo is not compatible with existing ExecutorInfo with same ExecutorID.';
    case 'tooMuch': {
      const { wanted, offered } = amountsText(cause);
      const who = isGroup ? 'task group and its executor are' : 'task and its executor is';
      return `Total resources ${wanted} required by ${who} more than available ${offered}`;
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
  ours: OperationStatus,
  cause: Cause | undefined,
): Mesos<'OperationStatus'> {
  const { converted_resources: made, role } = ours;
  const isGone = cause?.kind === 'unknown' && cause.agent === 'gone';
  return {
    ...ours,
    state: isGone ? 'OPERATION_GONE_BY_OPERATOR' : ours.state,
    message: (cause && operationText(cause)) ?? ours.message,
    converted_resources: made && resourcesFor(made, role!, framework),
  };
}

function operationText(cause: Cause): string | undefined {
  if (isOfOffers(cause)) return `Operation attempted with invalid offers: ${offersText(cause)}`;
  switch (cause.kind) {
    case 'unknown':
      return `Reconciliation: ${unknownOperations[cause.agent]}`;
    case 'volumeTwice':
      return `Persistence ID '${cause.name}' is not unique`;
    case 'noVolume':
      return 'Persistent volumes not found';
    case 'wrongRole':
      return `A reserve operation was attempted for a resource with role '${cause.named}', but the resource was allocated to role '${mesosRole(cause.expected)}'`;
    case 'tooMuch': {
      const { wanted, offered } = amountsText(cause);
      return `${offered} does not contain ${wanted}`.slice(0, limits.mesosExcerptLength);
    }
    default:
      return undefined;
  }
}

function isOfOffers(cause: Cause): cause is OfferProblem {
  return cause.kind === 'noOffers' || 'offerId' in cause;
}

function offersText(problem: OfferProblem): string {
  switch (problem.kind) {
    case 'noOffers':
      return 'No offers specified';
    case 'offerTwice':
      return `Duplicate offer ${problem.offerId} in offer list`;
    case 'offerVoid':
      return `Offer ${problem.offerId.slice(0, 255)} is no longer valid`;
    case 'twoAgents':
      return `Aggregated offers must belong to one single agent. Offer ${problem.offerId} uses agent ${problem.its} and agent ${problem.first}`;
    case 'twoRoles':
      // The quotes are Mesos'.
      return `Aggregated offers must be allocated to the same role. Offer ${problem.offerId} uses role '${mesosRole(problem.its)} but another is using role '${mesosRole(problem.first)}`;
  }
}

function amountsText({ wanted, offered, role }: Extract<Cause, { kind: 'tooMuch' }>) {
  const { common, reserved } = partsOf(wanted);
  const parts = [...reserved.values()].flatMap((one) => toMesos(one.resources, one.reservation));
  return {
    wanted: resourcesText([...toMesos(common), ...parts], role),
    offered: resourcesText(portsFirst(offered), role),
  };
}
