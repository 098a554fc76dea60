/** `mesozoo explain TASK`: explains a task's state and what it is waiting for. */

import type { Command } from 'commander';
import { getAgentName } from '#protocol/agents/agent-ids.ts';
import type { ExplainReply, PlanReply, TaskView } from '#protocol/tasks/task-views.ts';
import { replaceIds, replaceIdsInExplanation } from '#protocol/tasks/text/abbreviate.ts';
import { type Explanation, formatExplanation } from '#protocol/tasks/text/format-explanation.ts';
import { formatTaskNumber, type TaskRef } from '#protocol/tasks/text/task-label.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { abbreviateIds, lookUpTasks } from '../../core/abbreviate.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { type CommandDeps, setAction } from '../../core/run-command.ts';
import { formatState } from '../../format/labels.ts';
import { sanitize } from '../../format/sanitize.ts';
import { formatTable } from '../../format/table.ts';
import { wrapWords } from '../../format/text-width.ts';
import { formatCallOutcome } from '../../tasks/call-outcome.ts';
import { findTask } from '../../tasks/lookup.ts';
import { formatUsage, getUsage } from '../../tasks/usage.ts';
import { formatLastErrors, readLastErrors } from './last-errors.ts';

/** The same as for the table of `ps`. */
const MAX_WIDTH = 100;

const formatParagraph = (text: string) => `${wrapWords(sanitize(text), MAX_WIDTH)}\n`;

export function addExplain(program: Command, deps: CommandDeps): void {
  const command = program
    .command('explain')
    .description("explain a task's state: what it is waiting for, or why it failed")
    .argument('<task>', 'task number, name or id')
    .addHelpText('after', '\nExample:\n  mesozoo explain report');
  setAction(deps, command, async (context, word: string) => {
    const { connection } = context;
    const task = await findTask(connection, word);
    const reply = await connection.call('task.explain', { taskId: task.taskId });
    const nowMs = connection.ports.clock.wallMs();
    if (context.json)
      context.printJson({
        ...reply,
        notification: task.notification,
        requeues: [...(task.earlierAttempts ?? []), task.attempt].flatMap(
          (one) => one?.requeue ?? [],
        ),
        requests: task.request.resources,
        used: getUsage(task, nowMs),
        progress: task.attempt?.progress,
        result: task.attempt?.result,
        error: task.attempt?.error,
        stderr: await readLastErrors(connection, task),
      });
    else {
      context.print(
        formatTaskExplanation(
          task,
          await abbreviateExplanation(connection, reply),
          context.coloured,
        ) +
          (await formatNotification(connection, task)) +
          (task.request.function ? formatCallOutcome(task) : formatUsage(task, nowMs)),
      );
      // This comes last, because it waits for an agent, which may be the cause of the failure.
      const errors = await readLastErrors(connection, task);
      if (errors !== undefined) context.print(formatLastErrors(errors));
    }
    return exitCodes.ok;
  });
}

/** Replaces the task and agent ids in an explanation by numbers and names. */
export async function abbreviateExplanation<
  Reply extends Explanation & { readonly summary: string },
>(connection: Connection, reply: Reply): Promise<Reply> {
  const { summary, before, agents, dependencies = [] } = reply;
  const tasks = await lookUpTasks(
    connection,
    JSON.stringify([summary, before, agents, dependencies]),
  );
  return {
    ...replaceIdsInExplanation(reply, tasks),
    dependencies: dependencies.map((each) => ({ ...each, taskId: replaceIds(each.taskId, tasks) })),
  };
}

export function formatTaskExplanation(
  task: TaskRef & { readonly name: string },
  reply: ExplainReply,
  coloured: boolean,
): string {
  const parts = [
    `${formatTaskNumber(task)} ${task.name} ${formatState(reply.state, coloured)}\n${formatParagraph(reply.summary)}`,
  ];
  parts.push(...formatDetails(reply));
  return parts.join('\n');
}

async function formatNotification(
  connection: Connection,
  { notification }: TaskView,
): Promise<string> {
  if (notification === undefined) return '';
  const { state, taskId } = notification;
  if (taskId === undefined) return `Notification: ${state} for the task to end\n`;
  return `Notification: ${state}; see the logs of task ${await abbreviateIds(connection, taskId)}\n`;
}

/** Formats the result of `submit --dry-run`. */
export function formatPlan(reply: PlanReply): string {
  return [formatParagraph(reply.summary), ...(reply.runsNow ? [] : formatDetails(reply))].join(
    '\n',
  );
}

function formatDetails(reply: Explanation): readonly string[] {
  const parts = formatExplanation(reply, Date.now()).map(formatParagraph);
  if (reply.dependencies !== undefined && reply.dependencies.length > 0)
    parts.push(
      formatTable(
        [
          { title: 'DEPENDS ON', value: (each) => each.taskId },
          {
            title: 'STATE',
            value: ({ state }) => (state === 'unknown' ? state : formatState(state)),
          },
        ],
        reply.dependencies,
      ),
    );
  if (reply.ruledOut !== undefined && reply.ruledOut.length > 0)
    parts.push(
      formatTable(
        [
          { title: 'RULED OUT', align: 'right', value: (each) => each.agents },
          { title: `OF ${reply.agentsSeen ?? 0} AGENTS BY`, value: (each) => each.reason },
        ],
        reply.ruledOut,
      ),
    );
  if (reply.agents !== undefined && reply.agents.length > 0)
    parts.push(
      formatTable(
        [
          { title: 'AGENT', value: (each) => getAgentName(each.agentId) },
          { title: 'HOST', value: (each) => each.hostname },
          { title: 'MISSING', value: (each) => each.lacks.join('; ') || 'nothing' },
        ],
        reply.agents,
      ),
    );
  return parts;
}
