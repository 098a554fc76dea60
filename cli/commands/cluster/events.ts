/** `mesozoo events [TASK]`: changes of state as they are decided. */

import type { Command } from 'commander';
import { healthInWords } from '../../../protocol/agents/check-results.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { TaskEvent } from '../../../protocol/tasks/task-api.ts';
import { isFinal } from '../../../protocol/tasks/task-states.ts';
import { interrupted } from '../../core/context.ts';
import { exitCodeOfSignal, exitCodes } from '../../core/exit-codes.ts';
import { addClusterOptions } from '../../core/options.ts';
import { isOperator } from '../../core/own-rights.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { foreignText } from '../../format/foreign-text.ts';
import { localClock } from '../../format/times.ts';
import { findTask } from '../../tasks/lookup.ts';
import { watchTaskEvents } from '../../tasks/stream.ts';
import { stateText } from '../../tasks/words.ts';

export function addEvents(program: Command, deps: CommandDeps): void {
  const command = program
    .command('events')
    .description('changes of state of your tasks (for operators: of all), until Ctrl-C')
    .argument('[task]', 'only of this one, to its end: id, beginning of an id, or name')
    .addHelpText('after', '\nExamples:\n  mesozoo events\n  mesozoo events report --json');
  addClusterOptions(command).action(async (word: string | undefined) =>
    runWithCluster(deps, command, async (context) => {
      const { connection } = context;
      const task = word === undefined ? undefined : await findTask(connection, word);
      const hearsAll = await isOperator(connection);
      if (!hearsAll && task !== undefined && task.owner !== connection.owner)
        throw new MesozooError(
          'NOT_ALLOWED',
          `the events of ${task.taskId} are for its owner and operators: "mesozoo wait" tells its end`,
        );
      let ended: (() => void) | undefined;
      const end = new Promise<'ended'>((resolve) => {
        ended = () => resolve('ended');
      });
      const tell = (event: TaskEvent) => {
        if (context.json) context.printJson(event, 'line');
        else context.print(`${eventLine(event, context.coloured)}\n`);
        if (task !== undefined && isFinal(event.state)) ended?.();
      };
      const watching = watchTaskEvents(connection, task?.taskId, tell, hearsAll);
      if (task !== undefined && isFinal(task.state)) {
        context.note(`${task.name} ${task.taskId} has already ended: ${task.state}`);
        ended?.();
      }
      const why = await Promise.race([interrupted(context), end]);
      watching.unsubscribe();
      return why === 'ended' ? exitCodes.ok : exitCodeOfSignal(why);
    }),
  );
}

/** `12:03:04.123  report  4f1c…  TASK_RUNNING  on agent-2` */
export function eventLine(event: TaskEvent, coloured: boolean): string {
  const time = localClock(event.atMs);
  const details = [
    event.agentId === undefined ? undefined : `on ${event.agentId}`,
    event.signal ?? (event.exitCode === undefined ? undefined : `exit code ${event.exitCode}`),
    healthInWords(event) || undefined,
    event.message ?? event.reason,
  ].filter((each) => each !== undefined);
  const [name, taskId, rest] = [event.name, event.taskId, details.join(', ')].map(foreignText);
  return [time, name, taskId, stateText(event.state, coloured), rest].join('  ').trimEnd();
}
