/**
 * Converts between single messages and the lists in which launches, acknowledgements and status
 * updates travel (docs/design/scheduling.md#batched-messages). A receiver handles each item as if
 * it had arrived alone.
 */
import { isMap } from '../core/checks.ts';
import { MesozooError } from '../core/errors.ts';
import { limits } from '../core/limits.ts';
import type { TaskInfo } from '../tasks/spec/task-info.ts';
import type {
  AgentMessage,
  AgentMessages,
  LaunchDifference,
  MasterMessage,
  MasterMessageBody,
  MasterMessages,
} from './messages.ts';

export type SingleMasterMessage = Exclude<MasterMessage, { type: 'batch' }>;
export type SingleAgentMessage = Exclude<AgentMessage, { type: 'statuses' }>;
export type BatchItem = Extract<MasterMessageBody, { type: 'launch' | 'acknowledge' }>;

/** A launch message, or the task that an agent made of it. */
export type Launch = Pick<MasterMessages['launch'], 'attemptId' | 'info'>;

/** The fields of `command` in which similar launches may differ. None has a default. */
export const OWN_COMMAND_FIELDS = {
  value: true,
  arguments: true,
  environment: true,
  output: true,
  artifacts: true,
} as const;
const ownNames = Object.keys(OWN_COMMAND_FIELDS) as (keyof typeof OWN_COMMAND_FIELDS)[];

/** Returns undefined unless `applyDifference` can rebuild `next` from `first`. */
export function findDifference<One extends Launch>(
  first: One,
  next: One,
): LaunchDifference | undefined {
  const { name, task_id, command } = next.info;
  // A task may have no command, for example if a custom executor runs it.
  if (!isMap(command)) return undefined;
  const changed = ownNames.filter((field) => !isEqual(command[field], first.info.command?.[field]));
  const own = Object.fromEntries(changed.map((field) => [field, command[field]]));
  const difference = { attemptId: next.attemptId, info: { name, task_id, command: own } };
  return isEqual(applyDifference(first, difference), next) ? difference : undefined;
}

/** The result shares all common fields with `first`. */
export function applyDifference<One extends Launch>(first: One, difference: LaunchDifference): One {
  const { name, task_id, command } = difference.info;
  const info = { ...first.info, name, task_id, command: { ...first.info.command, ...command } };
  return { ...first, attemptId: difference.attemptId, info: info as TaskInfo };
}

export function toBatch(items: readonly BatchItem[]): MasterMessageBody {
  if (items.length === 1) return items[0]!;
  const launches: { first: Extract<BatchItem, Launch>; others: LaunchDifference[] }[] = [];
  const acknowledgements = [];
  for (const item of items) {
    if (item.type === 'acknowledge') {
      acknowledgements.push({ attemptId: item.attemptId, number: item.number });
      continue;
    }
    // Consecutive launches, such as the elements of an array, are often nearly equal. Only the
    // first is sent in full, and the others as their differences from it.
    const last = launches.at(-1);
    const difference = last && findDifference(last.first, item);
    if (difference === undefined) launches.push({ first: item, others: [] });
    else last!.others.push(difference);
  }
  return { type: 'batch', launches, acknowledgements };
}

/**
 * The launches keep their order, and come first: after an attempt's last acknowledgement, the agent
 * would reject a repeated launch.
 */
export function splitMasterMessage(message: MasterMessage): readonly SingleMasterMessage[] {
  if (message.type !== 'batch') return [message];
  const { masterId, epoch, afterSerial, launches, acknowledgements } = message;
  const single: SingleMasterMessage[] = [];
  for (const { first, others } of launches) {
    const launch = { ...first, type: 'launch', masterId, epoch, afterSerial } as const;
    single.push(launch, ...others.map((difference) => applyDifference(launch, difference)));
  }
  for (const { attemptId, number } of acknowledgements)
    single.push({ type: 'acknowledge', masterId, epoch, attemptId, number });
  return single;
}

export function splitAgentMessage(message: AgentMessage): readonly SingleAgentMessage[] {
  if (message.type !== 'statuses') return [message];
  const { agentId, incarnation, epoch, updates } = message;
  return updates.map((update): AgentMessages['status'] => ({
    type: 'status',
    agentId,
    incarnation,
    epoch,
    update,
  }));
}

/**
 * Calls `send` with consecutive parts of `items`, which it halves while they are too many or `send`
 * throws PAYLOAD_TOO_LARGE. Throws that error for a single item.
 */
export function sendInParts<Item>(
  items: readonly Item[],
  send: (part: readonly Item[]) => void,
): void {
  try {
    if (items.length <= limits.agentBatchItems) {
      send(items);
      return;
    }
  } catch (error) {
    const isTooLarge = error instanceof MesozooError && error.code === 'PAYLOAD_TOO_LARGE';
    if (!isTooLarge || items.length === 1) throw error;
  }
  const half = Math.ceil(items.length / 2);
  sendInParts(items.slice(0, half), send);
  sendInParts(items.slice(half), send);
}

/** Compares plain data. An undefined field equals a missing one. */
function isEqual(one: unknown, other: unknown): boolean {
  if (one === other) return true;
  if (Array.isArray(one) && Array.isArray(other))
    return one.length === other.length && one.every((item, at) => isEqual(item, other[at]));
  if (!isMap(one) || !isMap(other)) return false;
  for (const name in one) if (!isEqual(one[name], other[name])) return false;
  for (const name in other) if (other[name] !== undefined && one[name] === undefined) return false;
  return true;
}
