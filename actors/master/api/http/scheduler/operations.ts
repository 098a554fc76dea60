/** The operations of an ACCEPT as the kernel takes them. One that Mesos refuses by its form is marked so, and the others go on. */
import { MesozooError } from '../../../../../protocol/core/errors.ts';
import { limits } from '../../../../../protocol/core/limits.ts';
import { problemOf } from '../../../../../protocol/core/problem.ts';
import { type Operation, operation } from '../../../../../protocol/frameworks/operation-api.ts';
import type { Mesos } from '../../../../../protocol/mesos/messages.ts';
import type { Acceptance, Malformed } from '../../../frameworks/calls/accepting.ts';
import { entriesOf, type Reserving } from '../../../frameworks/calls/reserving.ts';
import type { Framework } from '../../../frameworks/framework.ts';
import type { Kernel } from '../../../leadership/kernel.ts';
import { reservingProblem } from './reserving-problems.ts';
import { formProblem, useProblem } from './resource-problems.ts';
import { groupProblem, type Launcher, launchProblem } from './task-problems.ts';

type Given = Mesos<'Offer.Operation'>;
type Task = Mesos<'TaskInfo'>;

/** Operations and tasks of one call: it is carried out in one turn. */
const THINGS_MAX = limits.attemptsPerAgent;
/** Of those, operations that launch nothing: each costs as much as the agent has reservations. */
const OTHERS_MAX = 128;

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
    others.length > OTHERS_MAX ||
    operations.reduce((sum, one) => sum + (tasksIn(one).length || 1), 0) > THINGS_MAX
  )
    throw new MesozooError(
      'PAYLOAD_TOO_LARGE',
      `An ACCEPT has ${THINGS_MAX} tasks and operations at most, ${OTHERS_MAX} of them on reservations and volumes: use the next offer for the others`,
    );
  const role = offers.get(framework, offer_ids[0]?.value ?? '')?.role;
  const launcher = { frameworkId: framework.id, principal: framework.info.principal, role };
  const ours = operations.flatMap((one) => translate(one, launcher));
  return { offer_ids, operations: ours, filters, dropsMisfits: true };
}

function tasksIn({ type, launch, launch_group }: Given): readonly Task[] {
  if (type === 'LAUNCH') return launch?.task_infos ?? [];
  return (type === 'LAUNCH_GROUP' && launch_group?.task_group.tasks) || [];
}

function translate(given: Given, launcher: Launcher): readonly (Operation | Malformed)[] {
  const { type, id } = given;
  if (type !== 'LAUNCH' && type !== 'LAUNCH_GROUP') return [translateOther(given, launcher)];
  const tasks = tasksIn(given).map(withTypeOfHealthCheck);
  if (tasks.length === 0) return [];
  const executor = type === 'LAUNCH_GROUP' ? given.launch_group!.executor : undefined;
  const holders = [executor, ...tasks.flatMap((task) => [task, task.executor])];
  const problem =
    formProblem(holders.flatMap((holder) => holder?.resources ?? [])) ??
    (id && `The \`id\` field cannot be set on ${type} operations`) ??
    (executor && groupProblem(tasks, executor, launcher));
  if (problem !== undefined) return [{ ...malformed(problem, tasks), isGroup: type !== 'LAUNCH' }];
  if (type === 'LAUNCH_GROUP') {
    const task_group = { tasks: tasks.map(({ executor: _, ...task }) => task) };
    return [{ type, launch_group: { executor, task_group } }];
  }
  return tasks.map((task) => {
    const its = launchProblem(task, launcher);
    return its === undefined ? { type, launch: { task_infos: [task] } } : malformed(its, [task]);
  });
}

function translateOther(given: Given, launcher: Launcher): Operation | Malformed {
  const { type = 'UNKNOWN', id, reserve, unreserve, create, destroy } = given;
  const refused = (problem: string) => ({ ...malformed(problem, []), id });
  if (type === 'UNKNOWN') return refused('Unknown operation');
  if (!['RESERVE', 'UNRESERVE', 'CREATE', 'DESTROY'].includes(type))
    return refused(`${type} is not supported: an agent has one disk, and a volume keeps its size`);
  if (reserve?.source) return refused('Reservation updates are not supported: unreserve first');
  const entries = (reserve ?? unreserve)?.resources ?? (create ?? destroy)?.volumes ?? [];
  const problem = formProblem(entries);
  if (problem !== undefined)
    return refused(`Operation attempted with invalid resources: ${problem}`);
  const ofUse = useProblem(entries);
  if (ofUse !== undefined) return refused(`Invalid resources: ${ofUse}`);
  const parsed = operation.safeParse(given);
  if (!parsed.success) return refused(problemOf(parsed.error, given).message);
  const ours = parsed.data as Reserving;
  const ofRules = reservingProblem(ours.type, entriesOf(ours).entries, launcher);
  return ofRules === undefined ? ours : refused(ofRules);
}

/** The message may quote the call, and is told once for each task. */
function malformed(problem: string, tasks: readonly Task[]): Malformed {
  return { type: 'MALFORMED', message: problem.slice(0, limits.mesosExcerptLength), tasks };
}

/** Frameworks of before Mesos 1.1 name none. */
function withTypeOfHealthCheck(task: Task): Task {
  const { health_check: check } = task;
  if (check === undefined || check.type !== undefined || !check.command === !check.http)
    return task;
  return { ...task, health_check: { ...check, type: check.command ? 'COMMAND' : 'HTTP' } };
}
