/**
 * Translates the operations of an ACCEPT for the kernel. An operation that Mesos would reject is
 * marked MALFORMED, and the others proceed.
 */

import { getOperationResources } from '#actors/master/frameworks/calls/reserve.ts';
import type { Kernel } from '#actors/master/kernel/kernel.ts';
import type {
  Acceptance,
  MalformedOperation,
  ReservationOperation,
} from '#actors/master/model/calls.ts';
import type { Framework } from '#actors/master/model/framework.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { toValidationError } from '#protocol/core/validation.ts';
import { type Operation, operation } from '#protocol/frameworks/operation-api.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';
import { validateReservationOperation } from '../validation/reservations.ts';
import { validateResources, validateResourceUsage } from '../validation/resources.ts';
import { type Launcher, validateLaunch, validateTaskGroup } from '../validation/tasks.ts';

type MesosOperation = Mesos<'Offer.Operation'>;
type Task = Mesos<'TaskInfo'>;

/** Operations and tasks of one call, which is executed in one turn. */
const ITEMS_MAX = limits.attemptsPerAgent;
/**
 * The share of them that may be reservation and volume operations, whose cost grows with the
 * agent's reservations.
 */
const RESERVATION_OPERATIONS_MAX = 128;

/** Throws PAYLOAD_TOO_LARGE. */
export function translateAccept(
  { offers }: Kernel,
  framework: Framework,
  { offer_ids = [], operations = [], filters }: Mesos<'scheduler.Call.Accept'>,
): Acceptance {
  const others = operations.filter(
    (one) => one.reserve ?? one.unreserve ?? one.create ?? one.destroy,
  );
  if (
    others.length > RESERVATION_OPERATIONS_MAX ||
    operations.reduce((sum, one) => sum + (listTasks(one).length || 1), 0) > ITEMS_MAX
  )
    throw new MesozooError(
      'PAYLOAD_TOO_LARGE',
      `An ACCEPT has ${ITEMS_MAX} tasks and operations at most, ${RESERVATION_OPERATIONS_MAX} of them on reservations and volumes: use the next offer for the others`,
    );
  // Undefined if the offer was used or rescinded. The kernel then rejects all operations.
  const role = offers.get(framework, offer_ids[0]?.value ?? '')?.role;
  const launcher = { frameworkId: framework.id, principal: framework.info.principal, role };
  const internal = operations.flatMap((one) => translate(one, launcher));
  return { offer_ids, operations: internal, filters, dropsInvalid: true };
}

function listTasks({ type, launch, launch_group }: MesosOperation): readonly Task[] {
  if (type === 'LAUNCH') return launch?.task_infos ?? [];
  return (type === 'LAUNCH_GROUP' && launch_group?.task_group.tasks) || [];
}

function translate(
  input: MesosOperation,
  launcher: Launcher,
): readonly (Operation | MalformedOperation)[] {
  const { type, id } = input;
  if (type !== 'LAUNCH' && type !== 'LAUNCH_GROUP') return [translateOther(input, launcher)];
  const tasks = listTasks(input).map(withTypeOfHealthCheck);
  if (tasks.length === 0) return [];
  const executor = type === 'LAUNCH_GROUP' ? input.launch_group!.executor : undefined;
  const resourceOwners = [executor, ...tasks.flatMap((task) => [task, task.executor])];
  const error =
    validateResources(resourceOwners.flatMap((consumer) => consumer?.resources ?? [])) ??
    (id && `The \`id\` field cannot be set on ${type} operations`) ??
    (executor && validateTaskGroup(tasks, executor, launcher));
  if (error !== undefined) return [{ ...malformed(error, tasks), isGroup: type !== 'LAUNCH' }];
  if (type === 'LAUNCH_GROUP') {
    const task_group = { tasks: tasks.map(({ executor: _, ...task }) => task) };
    return [{ type, launch_group: { executor, task_group } }];
  }
  return tasks.map((task) => {
    const taskError = validateLaunch(task, launcher);
    return taskError === undefined
      ? { type, launch: { task_infos: [task] } }
      : malformed(taskError, [task]);
  });
}

function translateOther(input: MesosOperation, launcher: Launcher): Operation | MalformedOperation {
  const { type = 'UNKNOWN', id, reserve, unreserve, create, destroy } = input;
  const reject = (error: string) => ({ ...malformed(error, []), id });
  if (type === 'UNKNOWN') return reject('Unknown operation');
  if (!['RESERVE', 'UNRESERVE', 'CREATE', 'DESTROY'].includes(type))
    return reject(`${type} is not supported: an agent has one disk, and a volume keeps its size`);
  if (reserve?.source) return reject('Reservation updates are not supported: unreserve first');
  const entries = (reserve ?? unreserve)?.resources ?? (create ?? destroy)?.volumes ?? [];
  const error = validateResources(entries);
  if (error !== undefined) return reject(`Operation attempted with invalid resources: ${error}`);
  const usageError = validateResourceUsage(entries);
  if (usageError !== undefined) return reject(`Invalid resources: ${usageError}`);
  const parsed = operation.safeParse(input);
  if (!parsed.success) return reject(toValidationError(parsed.error, input).message);
  const internal = parsed.data as ReservationOperation;
  const ruleError = validateReservationOperation(
    internal.type,
    getOperationResources(internal).entries,
    launcher,
  );
  return ruleError === undefined ? internal : reject(ruleError);
}

/** Truncates the message, which may quote the call and is sent once per task. */
function malformed(error: string, tasks: readonly Task[]): MalformedOperation {
  return { type: 'MALFORMED', message: error.slice(0, limits.mesosExcerptLength), tasks };
}

/** Frameworks for Mesos before 1.1 omit the type. */
function withTypeOfHealthCheck(task: Task): Task {
  const { health_check: check } = task;
  if (check === undefined || check.type !== undefined || !check.command === !check.http)
    return task;
  return { ...task, health_check: { ...check, type: check.command ? 'COMMAND' : 'HTTP' } };
}
