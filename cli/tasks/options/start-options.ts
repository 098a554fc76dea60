/** What `submit` is told about when a task may start, and on which machines. */
import type { Command } from 'commander';
import type { Constraint } from '../../../protocol/frameworks/constraints.ts';
import type { DependencyEnd, SubmitInput } from '../../../protocol/tasks/task-request.ts';
import type { Connection } from '../../../runtime/nats/client-connection.ts';
import { agentsMeant, allAgents } from '../../core/agent-lookup.ts';
import { list } from '../../core/arguments.ts';
import { momentValue } from '../../format/times.ts';
import { choose } from '../choice.ts';
import { checkConstraints, constraintValue } from './placement-arguments.ts';

export interface MachineOptions {
  readonly on?: readonly string[];
  readonly notOn?: readonly string[];
  /** Also as `--where`. */
  readonly constraint?: readonly Constraint[];
}

export function addMachineOptions(command: Command): Command {
  return command
    .option('--on <agent>', 'only there: an agent or a host, or several with commas', list)
    .option('--not-on <agent>', 'anywhere but there', list)
    .option(
      '--where, --constraint <rule>',
      'on which it may run: gpu=a100, host~web.*, …',
      constraintValue,
    );
}

/** Undefined where nothing is said. Rejects with BAD_ARGUMENT, and NO_AGENT for a machine that nobody knows. */
export async function constraintsOf(
  connection: Connection,
  { on = [], notOn = [], constraint }: MachineOptions,
): Promise<Constraint[] | undefined> {
  if (constraint !== undefined) await checkConstraints(constraint);
  if (on.length + notOn.length === 0) return constraint && [...constraint];
  const agents = await allAgents(connection, [...on, ...notOn]);
  const isHost = (word: string) => agents.some(({ hostname }) => hostname === word);
  const idsOf = (word: string) => agentsMeant(agents, word).map(({ agentId }) => agentId);
  // By its name where that will do: a host that is set up again has another agent.
  const among = on.every(isHost)
    ? { attribute: 'hostname', in: [...on] }
    : { attribute: 'agentId', in: on.flatMap(idsOf) };
  return [
    ...(constraint ?? []),
    ...(on.length > 0 ? [among] : []),
    ...notOn.flatMap((word) =>
      isHost(word)
        ? [{ attribute: 'hostname', not: word }]
        : idsOf(word).map((id) => ({ attribute: 'agentId', not: id })),
    ),
  ];
}

export interface WaitOptions {
  readonly dependsOn?: readonly string[];
  readonly begin?: number;
  readonly deadline?: number;
  readonly hold?: boolean;
}

export function addWaitOptions(command: Command): Command {
  return command
    .option(
      '--depends-on <tasks>',
      'wait until these have finished; failed:TASK or ended:TASK for another end; of an array TASK_[1-5], or each:TASK element by element',
      // Commas in brackets part elements, not tasks.
      (text, before: readonly string[] = []) => [
        ...before,
        ...(text.match(/(?:\[[^\]]*\]|[^,\s])+/g) ?? []),
      ],
    )
    .option('--begin <time>', 'not before: 22:00, "tomorrow 8:30", 2h', momentValue('future'))
    .option(
      '--deadline <time>',
      'it is killed then, whether it waits or runs',
      momentValue('future'),
    )
    .option('--hold', 'not before mesozoo release');
}

/** Rejects with NO_TASK. */
export async function waitFields(
  connection: Connection,
  options: WaitOptions,
): Promise<Partial<SubmitInput>> {
  const { dependsOn: words = [], begin, deadline, hold } = options;
  const dependsOn: Dependency[] = [];
  for (const word of words) dependsOn.push(await dependencyOf(connection, word));
  return {
    ...(dependsOn.length > 0 && { dependsOn }),
    ...(begin !== undefined && { beginAtMs: begin }),
    ...(deadline !== undefined && { deadlineAtMs: deadline }),
    ...(hold === true && { held: true }),
  };
}

type Dependency = NonNullable<SubmitInput['dependsOn']>[number];

async function dependencyOf(connection: Connection, word: string): Promise<Dependency> {
  const [, each, when, rest = word] =
    /^(each:)?(?:(failed|ended|finished):)?(.+)$/.exec(word) ?? [];
  const { task, elements: named } = await choose(connection, rest);
  const elements = each === undefined ? named : 'same';
  if (when === undefined && elements === undefined) return task.taskId;
  return {
    taskId: task.taskId,
    ...(when && { when: when as DependencyEnd }),
    ...(elements && { elements }),
  };
}
