/** `mesozoo explain TASK`: why it is where it is. */
import type { Command } from 'commander';
import type { ExplainReply, PlanReply, TaskView } from '../../../protocol/tasks/task-api.ts';
import { type Explanation, sentencesOf } from '../../../protocol/tasks/text/explain-words.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { addClusterOptions } from '../../core/options.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { foreignText } from '../../format/foreign-text.ts';
import { table } from '../../format/table.ts';
import { findTask } from '../../tasks/lookup.ts';
import { usedBy, useText } from '../../tasks/use.ts';
import { stateText } from '../../tasks/words.ts';

export function addExplain(program: Command, deps: CommandDeps): void {
  const command = program
    .command('explain')
    .description('why a task is where it is, and what it waits for')
    .argument('<task>', 'id, beginning of an id, or name')
    .addHelpText('after', '\nExample:\n  mesozoo explain report');
  addClusterOptions(command).action(async (word: string) =>
    runWithCluster(deps, command, async (context) => {
      const { connection } = context;
      const task = await findTask(connection, word);
      const reply = await connection.ask<ExplainReply>(
        connection.subjects.task('explain'),
        { taskId: task.taskId },
        { repeatable: true },
      );
      const nowMs = connection.ports.clock.wallMs();
      if (context.json)
        context.printJson({
          ...reply,
          notification: task.notification,
          asked: task.request.resources,
          used: usedBy(task, nowMs),
        });
      else
        context.print(
          explanation(task.name, reply, context.coloured) +
            notificationText(task) +
            useText(task, nowMs),
        );
      return exitCodes.ok;
    }),
  );
}

export function explanation(name: string, reply: ExplainReply, coloured: boolean): string {
  const parts = [
    `${name} ${reply.taskId} ${stateText(reply.state, coloured)}\n${foreignText(reply.why)}\n`,
  ];
  parts.push(...details(reply));
  return parts.join('\n');
}

function notificationText({ notification }: TaskView): string {
  if (notification === undefined) return '';
  const { state, taskId } = notification;
  return `Notification: ${state} ${taskId === undefined ? 'for its end' : `(mesozoo logs ${taskId})`}\n`;
}

/** Of a request that was not made. */
export function planText(reply: PlanReply): string {
  return [`${foreignText(reply.why)}\n`, ...(reply.runsNow ? [] : details(reply))].join('\n');
}

function details(reply: Explanation): readonly string[] {
  const parts = sentencesOf(reply).map((sentence) => `${foreignText(sentence)}\n`);
  if (reply.dependencies !== undefined && reply.dependencies.length > 0)
    parts.push(
      table(
        [
          { title: 'DEPENDS ON', value: (each) => each.taskId },
          { title: 'STATE', value: (each) => each.state },
        ],
        reply.dependencies,
      ),
    );
  if (reply.ruledOut !== undefined && reply.ruledOut.length > 0)
    parts.push(
      table(
        [
          { title: 'RULED OUT', align: 'right', value: (each) => each.agents },
          { title: `OF ${reply.agentsSeen ?? 0} AGENTS BY`, value: (each) => each.reason },
        ],
        reply.ruledOut,
      ),
    );
  if (reply.agents !== undefined && reply.agents.length > 0)
    parts.push(
      table(
        [
          { title: 'AGENT', value: (each) => each.agentId },
          { title: 'HOST', value: (each) => each.hostname },
          { title: 'LACKS', value: (each) => each.lacks.join('; ') || 'nothing' },
        ],
        reply.agents,
      ),
    );
  return parts;
}
