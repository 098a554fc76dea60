/** The options of `submit` for when a task may start and on which hosts. */
import type { Command } from 'commander';
import type { Constraint } from '#protocol/resources/constraints.ts';
import { getArrayIndices, parseIndices } from '#protocol/tasks/arrays/index-ranges.ts';
import type { DependencyEnd, SubmitInput } from '#protocol/tasks/task-request.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { listAgents, requireAgents } from '../../core/agent-lookup.ts';
import { collectList } from '../../core/arguments.ts';
import { createTimeParser } from '../../format/times.ts';
import { findTask } from '../lookup.ts';
import { selectTasks, splitByRun } from '../selector.ts';
import { collectConstraints, validateConstraints } from './placement-arguments.ts';

export interface HostOptions {
  readonly on?: readonly string[];
  readonly notOn?: readonly string[];
  /** Also spelled `--where`. */
  readonly constraint?: readonly Constraint[];
}

export function addHostOptions(command: Command): Command {
  return command
    .option('--on <agent>', 'run only on these agents or hosts (comma-separated)', collectList)
    .option('--not-on <agent>', 'never run on these agents or hosts', collectList)
    .option(
      '--where, --constraint <rule>',
      'run only on agents that match: gpu=a100, host~web.*, …',
      collectConstraints,
    );
}

/**
 * Returns undefined if no placement option is set. Rejects with BAD_ARGUMENT, or with NO_AGENT for
 * an unknown host.
 */
export async function buildConstraints(
  connection: Connection,
  { on = [], notOn = [], constraint }: HostOptions,
): Promise<Constraint[] | undefined> {
  if (constraint !== undefined) await validateConstraints(constraint);
  if (on.length + notOn.length === 0) return constraint && [...constraint];
  const agents = await listAgents(connection, [...on, ...notOn]);
  const isHost = (word: string) =>
    agents.some(({ hostname, alias }) => [hostname, alias].includes(word));
  const resolveIds = (word: string) => requireAgents(agents, word).map(({ agentId }) => agentId);
  // Prefer hostnames, because a reinstalled host gets a new agent id.
  const among = on.every(isHost)
    ? { attribute: 'hostname', in: [...on] }
    : { attribute: 'agentId', in: on.flatMap(resolveIds) };
  return [
    ...(constraint ?? []),
    ...(on.length > 0 ? [among] : []),
    ...notOn.flatMap((word) =>
      isHost(word)
        ? [{ attribute: 'hostname', not: word }]
        : resolveIds(word).map((id) => ({ attribute: 'agentId', not: id })),
    ),
  ];
}

export interface WaitOptions {
  readonly dependsOn?: readonly string[];
  readonly begin?: number;
  readonly deadline?: number;
  readonly hold?: boolean;
  readonly lease?: string;
}

export function addWaitOptions(command: Command): Command {
  return command
    .option(
      '--depends-on <tasks>',
      'wait for these tasks to finish; also failed:TASK, ended:TASK, TASK_[1-5], or each:TASK to pair array elements',
      // Commas inside brackets separate elements, not tasks.
      (text, before: readonly string[] = []) => [
        ...before,
        ...(text.match(/(?:\[[^\]]*\]|[^,\s])+/g) ?? []),
      ],
    )
    .option(
      '--begin <time>',
      'do not start before this time: 22:00, "tomorrow 8:30", 2h',
      createTimeParser('future'),
    )
    .option(
      '--deadline <time>',
      'kill the task at this time, whether it is waiting or running',
      createTimeParser('future'),
    )
    .option('--lease <task>', 'kill the task when this other task ends or is restarted')
    .option('--hold', 'do not start until mesozoo release');
}

/** Rejects with NO_TASK. */
export async function buildWaitFields(
  connection: Connection,
  options: WaitOptions,
  array: SubmitInput['array'],
): Promise<Partial<SubmitInput>> {
  const { dependsOn: words = [], begin, deadline, hold, lease } = options;
  const dependsOn: Dependency[] = [];
  for (const word of words) dependsOn.push(...(await resolveDependency(connection, word, array)));
  return {
    ...(dependsOn.length > 0 && { dependsOn }),
    ...(begin !== undefined && { beginAtMs: begin }),
    ...(deadline !== undefined && { deadlineAtMs: deadline }),
    ...(lease !== undefined && { lease: { taskId: (await findTask(connection, lease)).taskId } }),
    ...(hold === true && { held: true }),
  };
}

type Dependency = NonNullable<SubmitInput['dependsOn']>[number];

/** Returns one entry for each run of a retried array that has some of the elements. */
async function resolveDependency(
  connection: Connection,
  word: string,
  array: SubmitInput['array'],
): Promise<Dependency[]> {
  const [, each, when, rest = word] =
    /^(each:)?(?:(failed|ended|finished):)?(.+)$/.exec(word) ?? [];
  const selection = await selectTasks(connection, rest);
  const own =
    array && (array.indices === undefined ? getArrayIndices(array) : parseIndices(array.indices));
  const parts = await splitByRun(
    connection,
    rest,
    each ? { task: selection.task, indices: own } : selection,
    'keep',
  );
  const isOneArray = parts.length === 1 && parts[0]!.task.array !== undefined;
  return parts.map(({ task: { taskId }, elements: some }) => {
    if (when === undefined && each === undefined && some === undefined) return taskId;
    const entry = { taskId, ...(when && { when: when as DependencyEnd }) };
    if (each === undefined) return { ...entry, ...(some && { elements: some }) };
    return { ...entry, elements: 'same', ...(some && !isOneArray && { only: some }) };
  });
}
