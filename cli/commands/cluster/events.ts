/** `mesozoo events [TASK]`: streams task state changes, or prints the servers' recent events. */

import type { Command } from 'commander';
import { gatherServerReports } from '#actors/shared/server-reports.ts';
import { getAgentName } from '#protocol/agents/agent-ids.ts';
import type { ServerReport } from '#protocol/cluster/server-events.ts';
import { buildTimeline } from '#protocol/cluster/server-timeline.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { formatHealth } from '#protocol/tasks/check-results.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { TaskEvent } from '#protocol/tasks/task-views.ts';
import { formatTaskLabel, formatTaskNumber } from '#protocol/tasks/text/task-label.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { type Context, waitForInterrupt, waitForReader } from '../../core/context.ts';
import { exitCodes, signalToExitCode } from '../../core/exit-codes.ts';
import { isOperator } from '../../core/permissions.ts';
import { type CommandDeps, setAction } from '../../core/run-command.ts';
import { formatState } from '../../format/labels.ts';
import { sanitize } from '../../format/sanitize.ts';
import { formatLocalClock, formatLocalTime } from '../../format/times.ts';
import { followEnds, readEnds } from '../../tasks/ends.ts';
import { toEvent } from '../../tasks/follow.ts';
import { findTask } from '../../tasks/lookup.ts';
import { watchTaskEvents } from '../../tasks/task-events.ts';

const POLL_MS = 2_000;

interface EventsOptions {
  readonly after?: string;
  readonly servers?: boolean;
}

export function addEvents(program: Command, deps: CommandDeps): void {
  const command = program
    .command('events')
    .description('stream the state changes of your tasks (all tasks for operators)')
    .argument('[task]', 'follow only this task until it ends: number, name or id')
    .option(
      '--after <position>',
      'stream only ends, and miss none: after a position, "now" or "oldest"',
    )
    .option('--servers', 'print the recent exits, elections and pauses of the servers instead')
    .addHelpText(
      'after',
      '\nExamples:\n  mesozoo events\n  mesozoo events report --json\n  mesozoo events --after oldest --json\n  mesozoo events --servers',
    );
  setAction(
    deps,
    command,
    async (context, word: string | undefined, { after, servers }: EventsOptions) => {
      if (servers && (after ?? word) !== undefined)
        throw new MesozooError(
          'BAD_ARGUMENT',
          '--servers covers no tasks: omit the task and --after',
        );
      if (servers) return printServerEvents(context);
      if (after !== undefined && word !== undefined)
        throw new MesozooError('BAD_ARGUMENT', '--after covers all your tasks: omit the task');
      if (after !== undefined) return printEnds(context, after);
      const { connection } = context;
      const task = word === undefined ? undefined : await findTask(connection, word);
      const includesAllUsers = await isOperator(connection);
      if (!includesAllUsers && task !== undefined && task.owner !== connection.owner)
        throw new MesozooError(
          'NOT_ALLOWED',
          `only the owner and operators can see the events of task ${task.taskId}; use "mesozoo wait" to wait for its end`,
        );
      const end = Promise.withResolvers<'ended'>();
      const printEvent = (event: TaskEvent) => {
        if (context.json) context.printJson(event, 'line');
        else context.print(`${formatEvent(event, context.coloured)}\n`);
        if (task !== undefined && isFinal(event.state)) end.resolve('ended');
      };
      const subscription = watchTaskEvents(connection, task?.taskId, printEvent, includesAllUsers);
      if (task !== undefined && isFinal(task.state)) {
        context.report(
          `Task ${formatTaskLabel(task)} has already ended: ${formatState(task.state)}`,
        );
        end.resolve('ended');
      }
      const polling = task && pollForEnd(connection, task.taskId, printEvent);
      const outcome = await Promise.race([waitForInterrupt(context), end.promise]);
      subscription.unsubscribe();
      polling?.stop();
      return outcome === 'ended' ? exitCodes.ok : signalToExitCode(outcome);
    },
  );
}

async function printServerEvents(context: Context): Promise<number> {
  const { ports, subjects } = context.connection;
  const reports = await new Promise<readonly ServerReport[]>((done) =>
    gatherServerReports(ports, { subjects }, done),
  );
  if (reports.length === 0)
    throw new MesozooError(
      'UNAVAILABLE',
      `no server answers on ${subjects.serverEvents()}: check that they run release 1.6 or later, and that NATS permits this subject`,
    );
  for (const entry of buildTimeline(reports))
    if (context.json) context.printJson(entry, 'line');
    else context.print(`${formatLocalTime(entry.atMs)}  ${sanitize(entry.message)}\n`);
  for (const { server } of reports.flatMap(({ children = [] }) => children))
    if (!reports.some((report) => report.server === server))
      context.report(
        `${sanitize(server)} does not answer, so the events that it has recorded are missing`,
      );
  return exitCodes.ok;
}

/** Prints each end with its position until an interrupt, and returns the exit code. */
async function printEnds(context: Context, after: string): Promise<number> {
  const { connection } = context;
  const stopped = new AbortController();
  let hasWarned = false;
  const onNoAnswer = () => {
    if (!hasWarned) context.report('No master answers; still trying');
    hasWarned = true;
  };
  const options = { signal: stopped.signal, onNoAnswer };
  const print = async () => {
    for await (const end of followEnds(after, (page) => readEnds(connection, page, options))) {
      if (context.json) context.printJson(end, 'line');
      else context.print(`${end.position}  ${formatEvent(end, context.coloured)}\n`);
      await waitForReader(context);
    }
  };
  const interrupt = waitForInterrupt(context);
  await Promise.race([interrupt, print()]);
  stopped.abort();
  return signalToExitCode(await interrupt);
}

/** Reports the task's end even if its last event is lost with a connection or a leading master. */
function pollForEnd(connection: Connection, taskId: string, onEnded: (event: TaskEvent) => void) {
  const { clock } = connection.ports;
  let isStopped = false;
  const poll = async () => {
    const task = await connection
      .call('task.get', { taskId }, { retryTimeoutMs: 0, isLongRunning: true })
      // The next poll tries again.
      .catch(() => undefined);
    if (isStopped) return;
    if (task === undefined || !isFinal(task.state)) timer = clock.after(POLL_MS, poll);
    else onEnded(toEvent(task));
  };
  let timer = clock.after(POLL_MS, poll);
  return {
    stop: () => {
      isStopped = true;
      timer.cancel();
    },
  };
}

/** Formats an event as `12:03:04.123  12  report  running  on agent-2`. */
export function formatEvent(event: TaskEvent, coloured: boolean): string {
  const time = formatLocalClock(event.atMs);
  const details = [
    event.agentId === undefined ? undefined : `on ${getAgentName(event.agentId)}`,
    event.signal ?? (event.exitCode === undefined ? undefined : `exit code ${event.exitCode}`),
    formatHealth(event) || undefined,
    event.message ?? event.reason,
  ].filter((each) => each !== undefined);
  const [number, name, rest] = [formatTaskNumber(event), event.name, details.join(', ')].map(
    sanitize,
  );
  return [time, number, name, formatState(event.state, coloured), rest].join('  ').trimEnd();
}
