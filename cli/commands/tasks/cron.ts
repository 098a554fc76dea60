/** `mesozoo cron`: manages schedules, from which the master submits tasks periodically. */

import { parse } from 'node:path';
import { type Command, Option } from 'commander';
import { parseQualifiedName } from '#protocol/auth/owned-names.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { ScheduleInput, ScheduleView } from '#protocol/tasks/cron-api.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { formatTaskNumber, type TaskRef } from '#protocol/tasks/text/task-label.ts';
import { deriveTaskName } from '#protocol/tasks/text/task-name.ts';
import { readAllPages } from '#runtime/nats/pages.ts';
import { abbreviateTaskIds } from '../../core/abbreviate.ts';
import type { Context } from '../../core/context.ts';
import { exitCodes, signalToExitCode } from '../../core/exit-codes.ts';
import { readJsonArgument } from '../../core/json-argument.ts';
import { addClusterOptions } from '../../core/options.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { formatState } from '../../format/labels.ts';
import { sanitize } from '../../format/sanitize.ts';
import { formatPairs, formatTable } from '../../format/table.ts';
import { truncate } from '../../format/text-width.ts';
import { formatTimeWithOffset, requireKnownLocalZone } from '../../format/times.ts';
import { abbreviateSourceId } from '../../sources/fields.ts';
import { sendSources } from '../../sources/send.ts';
import { runSession } from '../../tasks/attached/session.ts';
import { buildSourceFields } from '../../tasks/options/source-options.ts';
import {
  createSubmitEnvironment,
  fetchOwnerAccount,
  type SubmitEnvironment,
} from '../../tasks/options/submit-environment.ts';
import { addSubmitOptions } from '../../tasks/options/submit-options.ts';
import { reportTaskEnd, taskToExitCode } from '../../tasks/task-end.ts';
import { buildRequest, type SubmitOptions } from './submit.ts';
import { rejectTaskOptions } from './submit-job.ts';

interface AddOptions extends SubmitOptions, Pick<ScheduleInput, 'missed' | 'overlap' | 'replace'> {
  readonly tz?: string;
  readonly call?: string;
}

/** Options of `submit` that apply only to a single run, and so not to a schedule. */
const SINGLE_RUN_OPTIONS = [
  'detach',
  'get',
  'pty',
  'dry-run',
  'depends-on',
  'key',
  'begin',
  'deadline',
  'hold',
  'lease',
  'kill-on-exit',
];
/** Options of the schedule itself, which are also allowed with --file. */
const SCHEDULE_OPTIONS = ['name', 'tz', 'missed', 'overlap', 'replace'];
const COMMAND_WIDTH = 40;

export function addCron(program: Command, deps: CommandDeps): void {
  const cron = addClusterOptions(program.command('cron'))
    .description('run commands on a schedule')
    .addHelpText(
      'after',
      `
Examples:
  mesozoo cron add '30 2 * * *' --name backup -- ./backup.sh
  mesozoo cron run --wait backup
  mesozoo cron ls
  mesozoo cron pause backup`,
    );
  addAdd(cron, deps);
  const ls = addClusterOptions(cron.command('ls'))
    .alias('list')
    .description('list schedules with their next and last runs, in your time zone');
  ls.action(() => runWithCluster(deps, ls, listSchedules));
  const addWithName = (word: string) =>
    addClusterOptions(cron.command(word)).argument(
      '<schedule>',
      "schedule name (NAME@USER for another user's)",
    );
  const run = addWithName('run')
    .description('run a schedule now, in addition to its due times')
    .option('-w, --wait', "print the run's output and exit with its code, as submit does");
  run.action((name: string, { wait = false }: { wait?: boolean }) =>
    runWithCluster(deps, run, (context) => runNow(context, name, wait)),
  );
  const addNamed = (
    word: string,
    request: 'get' | 'remove' | 'pause' | 'resume',
    text: (view: ScheduleView) => string,
  ) => {
    const command = addWithName(word);
    return command.action((name: string) =>
      runWithCluster(deps, command, async (context) => {
        const view = await context.connection.call(`cron.${request}`, { name });
        return printSchedule(context, view, text);
      }),
    );
  };
  addNamed('show', 'get', formatDetails).description(
    "show a schedule's details, including why a run was skipped",
  );
  addNamed('pause', 'pause', formatStatus).description('pause a schedule');
  addNamed('resume', 'resume', formatStatus).description(
    'resume a schedule from its next due time',
  );
  addNamed('rm', 'remove', ({ id }) => `${id} is removed\n`)
    .alias('remove')
    .description('remove a schedule; a run that has started continues');
}

function addAdd(cron: Command, deps: CommandDeps): void {
  const command = cron
    .command('add')
    .description('schedule a command or a job file, with the current directory and environment')
    .argument(
      '<expression>',
      'quoted cron expression (minute hour day month weekday), or @hourly, @daily, …',
    )
    .argument('[command...]', 'the command, as for submit')
    .option(
      '--tz <zone>',
      'time zone of the expression, such as Europe/Berlin or UTC (default: yours)',
    )
    .addOption(
      new Option(
        '--missed <rule>',
        'how to handle runs that were due while the cluster was down (default: once)',
      ).choices(['once', 'skip']),
    )
    .option(
      '--overlap',
      'start a run even if the previous one is still running, instead of skipping it',
    )
    .option(
      '--call <function>',
      'call this function instead of a command; the argument is its input',
    )
    .option('--replace', 'overwrite an existing schedule of this name')
    .passThroughOptions()
    .addHelpText(
      'after',
      `
A command's tasks have the schedule's name, so mesozoo logs NAME prints the output of the latest run. A job file and
--source are read now; after an edit, add the schedule again with --replace.

Examples:
  mesozoo cron add '30 2 * * mon-fri' --name backup --timeout 2h -- ./backup.sh
  mesozoo cron add @daily --tz UTC --missed skip -- sh report.sh
  mesozoo cron add @hourly --call cleanup '{"days": 7}'
  mesozoo cron add @daily --name pipeline -f job.json`,
    );
  // Copying the options from `submit` would lose what they do through their command, as `-e` does.
  // So we add all of them in the same way, and take some away.
  const { options: all } = addSubmitOptions(command, deps);
  Object.assign(command, {
    options: all.filter((one) => !SINGLE_RUN_OPTIONS.includes(one.name())),
  });
  command.action(async (schedule: string, rest: string[]) => {
    // Options may also follow the expression. Those after the command's first word belong to the
    // command.
    const { operands: words, unknown } = command.parseOptions(rest);
    if (unknown[0] === '--help' || unknown[0] === '-h') command.help();
    if (unknown.length > 0) command.error(`error: unknown option '${unknown[0]}'`);
    const options = command.opts<AddOptions>();
    const { file, image, call } = options;
    if ((words.length === 0 && (file ?? image ?? call) === undefined) || !/^@|\s/.test(schedule))
      command.error(
        "error: specify a quoted schedule and a command, for example: mesozoo cron add '30 2 * * *' -- ./backup.sh",
      );
    if (file !== undefined) {
      if (words.length > 0) command.error('error: specify a command or --file, not both');
      rejectTaskOptions(command, SCHEDULE_OPTIONS);
    }
    if (call !== undefined && (words.length > 1 || file !== undefined))
      command.error(
        'error: --call takes no command or file, and at most one input, as in: \'{"id": 7}\'',
      );
    const { tz: timeZone = getLocalTimeZone(), missed, overlap, replace } = options;
    await runWithCluster(deps, command, async (context) => {
      const account = await fetchOwnerAccount(context.connection, context.env);
      const submitEnvironment = createSubmitEnvironment(context, options, account);
      const tasks =
        file === undefined
          ? await buildScheduledTask(context, words, options, submitEnvironment)
          : await readScheduledJob(context, file, options, submitEnvironment);
      const request: ScheduleInput = {
        schedule,
        timeZone,
        ...tasks,
        ...(missed && { missed }),
        ...(overlap && { overlap }),
        ...(replace && { replace }),
      };
      const adding = context.connection.call('cron.add', request);
      return printSchedule(context, await adding.finally(submitEnvironment.cleanUp), formatStatus);
    });
  });
}

async function buildScheduledTask(
  context: Context,
  words: readonly string[],
  options: AddOptions,
  submitEnvironment: SubmitEnvironment,
): Promise<Pick<ScheduleInput, 'task'>> {
  if (options.call !== undefined) {
    // The master refuses what only a command can have.
    const request = await buildRequest(context.connection, [], options);
    const input =
      words[0] === undefined ? undefined : await readJsonArgument(context, words[0], 'input');
    const name = options.name ?? parseQualifiedName(options.call).name;
    return { task: { ...request, name, function: options.call, input } };
  }
  const local = submitEnvironment.apply(await buildRequest(context.connection, words, options));
  return { task: (await sendSources(context, [local])).requests[0]! };
}

/** Validates a job file as `submit --file` does. The schedule is named after the file by default. */
async function readScheduledJob(
  context: Context,
  file: string,
  options: AddOptions,
  submitEnvironment: SubmitEnvironment,
): Promise<Pick<ScheduleInput, 'name' | 'job'>> {
  // Loaded lazily: these modules need the request schemas, which the other commands do not.
  const { readJob } = await import('../../tasks/jobs/job.ts');
  const { prepareJob } = await import('../../tasks/jobs/check.ts');
  const job = readJob(file, buildSourceFields(options));
  const { tasks } = await prepareJob(context, job, submitEnvironment, options);
  return {
    name: options.name ?? deriveTaskName([parse(file).name]),
    job: tasks.map(({ request, dependsOn }) => ({ task: request, dependsOn: [...dependsOn] })),
  };
}

async function runNow(context: Context, name: string, waits: boolean): Promise<number> {
  const { tasks } = await context.connection.call('cron.run', { name });
  if (waits) return followRun(context, tasks);
  if (context.json) context.printJson(tasks);
  else
    for (const task of tasks)
      context.print(`${formatTaskNumber(task)} ${task.name} ${formatState(task.state)}\n`);
  return exitCodes.ok;
}

/** Prints the output of one task after another. Returns the exit code of the first that has failed. */
async function followRun(context: Context, tasks: readonly TaskRef[]): Promise<number> {
  const ended: TaskView[] = [];
  let isOutputWhole = true;
  for (const submitted of tasks) {
    const task = await runSession(context, submitted, { ranks: [0] }).catch((error: unknown) => {
      if (!(error instanceof MesozooError && error.code === 'NO_OUTPUT')) throw error;
      // The task has finished, so those that follow it still run.
      context.report(`mesozoo: ${error.message}`);
      isOutputWhole = false;
      return context.connection.call('task.get', { taskId: submitted.taskId });
    });
    if (task === 'detached') return signalToExitCode('SIGINT');
    ended.push(task);
  }
  // A job's handler of failures ends with this reason whenever all goes well.
  const failed = ended.find(
    ({ state, reason }) => state !== 'TASK_FINISHED' && reason !== 'REASON_DEPENDENCY_FAILED',
  );
  if (context.json) context.printJson(ended);
  else if (failed) reportTaskEnd(context, failed);
  if (failed) return taskToExitCode(failed);
  return isOutputWhole ? exitCodes.ok : exitCodes.failed;
}

function getLocalTimeZone(): string {
  requireKnownLocalZone();
  const zone: string | undefined = Intl.DateTimeFormat().resolvedOptions().timeZone;
  // For TZ=GMT+1, which is west of Greenwich, Intl gives the offset +01:00.
  if (zone !== undefined && !/^(Etc\/Unknown|[+-])/.test(zone)) return zone;
  throw new MesozooError(
    'BAD_ARGUMENT',
    'cannot determine the name of your time zone (TZ); specify one, as in --tz Europe/Berlin',
  );
}

async function listSchedules(context: Context): Promise<number> {
  const { schedules: all } = await readAllPages(context.connection, 'cron.list', {});
  if (context.json) context.printJson(all);
  else if (all.length === 0) context.report('There are no schedules. See: mesozoo cron add --help');
  else
    context.print(
      formatTable(
        [
          { title: 'NAME', value: ({ id }) => id },
          { title: 'SCHEDULE', value: ({ schedule }) => schedule },
          { title: 'ZONE', value: ({ timeZone }) => timeZone },
          { title: 'NEXT', value: formatNextRun },
          {
            title: 'LAST',
            value: ({ lastRun }) => lastRun && formatTimeWithOffset(lastRun.dueAtMs),
          },
          { title: 'STATE', value: ({ lastRun }) => lastRun && formatState(lastRun.state) },
          {
            title: 'COMMAND',
            value: (view) => truncate(sanitize(formatCommand(view)), COMMAND_WIDTH),
          },
        ],
        all,
      ),
    );
  return exitCodes.ok;
}

async function printSchedule(
  context: Context,
  view: ScheduleView,
  text: (view: ScheduleView) => string,
): Promise<number> {
  if (context.json) context.printJson(view);
  else {
    const lastRun = view.lastRun && {
      ...view.lastRun,
      taskId: await abbreviateTaskIds(context.connection, view.lastRun.taskId),
    };
    context.print(text({ ...view, lastRun }));
  }
  return exitCodes.ok;
}

function formatStatus(view: ScheduleView): string {
  return view.paused
    ? `${view.id} is paused\n`
    : `${view.id} (${view.schedule}, ${view.timeZone}) runs next: ${formatNextRun(view)}\n`;
}

function formatDetails(view: ScheduleView): string {
  const { lastRun: last, lastSkipped: skipped } = view;
  return formatPairs([
    ['name', view.id],
    ['schedule', `${view.schedule} (${view.timeZone})`],
    ['command', formatCommand(view)],
    view.service === undefined
      ? ['directory', view.redacted ? '-' : formatDirectory(view)]
      : ['service', view.service],
    ['missed runs', view.missed === 'once' ? 'run once afterwards' : 'skipped'],
    ['overlap', view.overlap ? 'yes' : 'no'],
    ['runs', String(view.runs)],
    ['next', formatNextRun(view)],
    [
      'last',
      last
        ? `${formatTimeWithOffset(last.dueAtMs)} ${last.taskId} ${formatState(last.state)}`
        : '-',
    ],
    ['last success', view.lastSuccess ? formatTimeWithOffset(view.lastSuccess.atMs) : '-'],
    ['last skipped', skipped ? `${formatTimeWithOffset(skipped.dueAtMs)} ${skipped.reason}` : '-'],
  ]);
}

function formatDirectory({ task: { source, cwd } }: ScheduleView): string {
  if (source === undefined) return cwd ?? '(empty sandbox)';
  return `${cwd ?? '.'} in a copy of the source ${abbreviateSourceId(source)}`;
}

function formatNextRun({ paused, nextAtMs }: ScheduleView): string {
  if (paused) return 'paused';
  return nextAtMs === undefined ? 'never' : formatTimeWithOffset(nextAtMs);
}

function formatCommand({ task, job, redacted, owner }: ScheduleView): string {
  // The master omits the command and the directory of another user's schedule.
  if (redacted) return `(${owner}'s)`;
  if (job !== undefined) return `job: ${job.map((one) => one.task.name).join(', ')}`;
  if (task.function !== undefined) return `call ${task.function}`;
  return task.command ?? task.argv?.join(' ') ?? task.image!;
}
