/** `mesozoo cron`: commands that the cluster submits again and again. */
import { Command, Option } from 'commander';
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { CronReplies, ScheduleInput, ScheduleView } from '../../../protocol/tasks/cron-api.ts';
import type { Context } from '../../core/context.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { addClusterOptions } from '../../core/options.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { pairs, table } from '../../format/table.ts';
import { localTime } from '../../format/times.ts';
import { callersWorld } from '../../tasks/options/callers-world.ts';
import { addSubmit, requestOf, type SubmitOptions } from './submit.ts';

interface AddOptions extends SubmitOptions, Pick<ScheduleInput, 'missed' | 'overlap' | 'replace'> {
  readonly tz?: string;
}

/** Of the options of `submit`, those that speak of one run. */
const OF_ONE_RUN = [
  'file',
  'detach',
  'pty',
  'dry-run',
  'depends-on',
  'key',
  'begin',
  'deadline',
  'hold',
];
const COMMAND_CHARACTERS_SHOWN = 40;

export function addCron(program: Command, deps: CommandDeps): void {
  const cron = addClusterOptions(program.command('cron'))
    .description('run commands on a schedule')
    .addHelpText(
      'after',
      `
Examples:
  mesozoo cron add '30 2 * * *' --name backup -- ./backup.sh
  mesozoo cron ls
  mesozoo cron pause backup`,
    );
  addAdd(cron, deps);
  const ls = addClusterOptions(cron.command('ls'))
    .alias('list')
    .description('all schedules, with their next and last runs in your time zone');
  ls.action(() => runWithCluster(deps, ls, list));
  const addNamed = (
    word: string,
    request: 'get' | 'remove' | 'pause' | 'resume',
    text: (view: ScheduleView) => string,
  ) => {
    const command = addClusterOptions(cron.command(word)).argument(
      '<schedule>',
      "its name; another's is NAME@USER",
    );
    return command.action((name: string) =>
      runWithCluster(deps, command, async (context) => {
        const { ask, subjects } = context.connection;
        const repeatable = request !== 'remove';
        return tell(context, await ask(subjects.cron(request), { name }, { repeatable }), text);
      }),
    );
  };
  addNamed('show', 'get', details).description('all about one, and why a run was skipped');
  addNamed('pause', 'pause', standing).description('no runs until it is resumed');
  addNamed('resume', 'resume', standing).description('go on with its next time');
  addNamed('rm', 'remove', ({ id }) => `${id} is removed\n`)
    .alias('remove')
    .description('remove one; a run that has begun goes on');
}

function addAdd(cron: Command, deps: CommandDeps): void {
  const command = cron
    .command('add')
    .description('submit a command whenever it is due: from this directory, with this environment')
    .argument('<expression>', 'in quotes: minute, hour, day, month, weekday; or @hourly, @daily, …')
    .argument('[command...]', 'as for submit')
    .option('--tz <zone>', 'time zone of the expression: Europe/Berlin, UTC (yours)')
    .addOption(
      new Option('--missed <rule>', 'runs that were due while the cluster was down (once)').choices(
        ['once', 'skip'],
      ),
    )
    .option('--overlap', 'also while the run before still runs; else that time is skipped')
    .option('--replace', 'in the place of the schedule of this name')
    .passThroughOptions()
    .addHelpText(
      'after',
      `
The schedule has the name of its tasks: mesozoo logs NAME prints what the last one wrote.

Examples:
  mesozoo cron add '30 2 * * mon-fri' --name backup --timeout 2h -- ./backup.sh
  mesozoo cron add @daily --tz UTC --missed skip -- sh report.sh`,
    );
  for (const option of optionsOfSubmit(deps))
    if (!OF_ONE_RUN.includes(option.name())) command.addOption(option);
  command.action(async (schedule: string, rest: string[]) => {
    // Options may stand behind the expression too; those behind the first word of the command are its own.
    const { operands: words, unknown } = command.parseOptions(rest);
    if (unknown[0] === '--help' || unknown[0] === '-h') command.help();
    if (unknown.length > 0) command.error(`error: unknown option '${unknown[0]}'`);
    if ((words.length === 0 && command.opts().image === undefined) || !/^@|\s/.test(schedule))
      command.error(
        "error: give a schedule in quotes and a command, for example: mesozoo cron add '30 2 * * *' -- ./backup.sh",
      );
    const options = command.opts<AddOptions>();
    const { tz: timeZone = ownZone(), missed, overlap, replace } = options;
    await runWithCluster(deps, command, async (context) => {
      const { ask, subjects } = context.connection;
      const wanted = await requestOf(context.connection, words, options);
      const world = callersWorld(context, options);
      const task = world.of(wanted);
      const request: ScheduleInput = {
        schedule,
        timeZone,
        task,
        ...(missed && { missed }),
        ...(overlap && { overlap }),
        ...(replace && { replace }),
      };
      const adding = ask<ScheduleView>(subjects.cron('add'), request, { repeatable: true });
      return tell(context, await adding.finally(world.leave), standing);
    });
  });
}

/** Taken from the command itself, so that a schedule can say whatever `submit` learns. */
function optionsOfSubmit(deps: CommandDeps): readonly Option[] {
  const program = new Command().enablePositionalOptions();
  addSubmit(program, deps);
  return program.commands[0]!.options;
}

function ownZone(): string {
  const zone: string | undefined = Intl.DateTimeFormat().resolvedOptions().timeZone;
  if (zone !== undefined && zone !== 'Etc/Unknown') return zone;
  throw new MesozooError(
    'BAD_ARGUMENT',
    'your time zone (TZ) has no name: say one, as in --tz Europe/Berlin',
  );
}

async function list(context: Context): Promise<number> {
  const { ask, subjects } = context.connection;
  const all: ScheduleView[] = [];
  for (let more = true; more; ) {
    const last = all.at(-1);
    const request = last === undefined ? {} : { after: last.id };
    const page = await ask<CronReplies['list']>(subjects.cron('list'), request, {
      repeatable: true,
    });
    all.push(...page.schedules);
    more = page.more;
  }
  if (context.json) context.printJson(all);
  else if (all.length === 0) context.note('There is no schedule: mesozoo cron add --help');
  else
    context.print(
      table(
        [
          { title: 'NAME', value: ({ id }) => id },
          { title: 'SCHEDULE', value: ({ schedule }) => schedule },
          { title: 'ZONE', value: ({ timeZone }) => timeZone },
          { title: 'NEXT', value: nextText },
          { title: 'LAST', value: ({ lastRun }) => lastRun && localTime(lastRun.dueAtMs) },
          { title: 'STATE', value: ({ lastRun }) => lastRun?.state },
          { title: 'COMMAND', value: (view) => shortened(commandText(view)) },
        ],
        all,
      ),
    );
  return exitCodes.ok;
}

function tell(context: Context, view: ScheduleView, text: (view: ScheduleView) => string): number {
  if (context.json) context.printJson(view);
  else context.print(text(view));
  return exitCodes.ok;
}

function standing(view: ScheduleView): string {
  return view.paused
    ? `${view.id} is paused\n`
    : `${view.id} (${view.schedule}, ${view.timeZone}) runs next: ${nextText(view)}\n`;
}

function details(view: ScheduleView): string {
  const { lastRun: last, lastSkipped: skipped } = view;
  return pairs([
    ['name', view.id],
    ['schedule', `${view.schedule} (${view.timeZone})`],
    ['command', commandText(view)],
    ['directory', view.withheld ? '-' : (view.task.cwd ?? 'an empty one')],
    ['missed runs', view.missed === 'once' ? 'made up once' : 'skipped'],
    ['overlap', view.overlap ? 'yes' : 'no'],
    ['runs', String(view.runs)],
    ['next', nextText(view)],
    ['last', last ? `${localTime(last.dueAtMs)} ${last.taskId} ${last.state}` : '-'],
    ['last skipped', skipped ? `${localTime(skipped.dueAtMs)} ${skipped.why}` : '-'],
  ]);
}

function nextText({ paused, nextAtMs }: ScheduleView): string {
  if (paused) return 'paused';
  return nextAtMs === undefined ? 'never' : localTime(nextAtMs);
}

function commandText({ task, withheld, owner }: ScheduleView): string {
  if (withheld) return `(${owner}'s)`;
  return task.command ?? task.argv?.join(' ') ?? task.image!;
}

function shortened(text: string): string {
  return text.length > COMMAND_CHARACTERS_SHOWN
    ? `${text.slice(0, COMMAND_CHARACTERS_SHOWN)}…`
    : text;
}
