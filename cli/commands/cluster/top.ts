/** `mesozoo top`: a live view of the cluster. */
import { type Command, InvalidArgumentError } from 'commander';
import { parseSecondsOption } from '../../core/arguments.ts';
import type { Context } from '../../core/context.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { type CommandDeps, setAction } from '../../core/run-command.ts';
import { renderFrame } from '../../top/frame.ts';
import { runLive, Sampler } from '../../top/live.ts';
import { defaultView } from '../../top/view.ts';

interface TopOptions {
  readonly interval?: number;
  readonly once?: boolean;
}

const PRINTED_COLUMNS = 100;
const PRINTED_TASKS = 20;
const INTERVAL_SECONDS = { least: 0.2, most: 3600 };

export function addTop(program: Command, deps: CommandDeps): void {
  const command = program
    .command('top')
    .description('show a live view of agents, roles, tasks and rates')
    .option('-i, --interval <time>', 'refresh interval (default: 1s)', parseInterval)
    .option('--once', 'print one frame and exit (the default without a terminal)')
    .addHelpText(
      'after',
      `
Keys: q quits, space pauses, t filters tasks, s, a and u sort tasks, agents and roles, ? shows all keys.
Bars: █ used, ▓ used by revocable tasks, ▒ allocated but unused, · free.

Examples:
  mesozoo top
  mesozoo top --interval 5s
  mesozoo top --once | head -5
  mesozoo top --json | jq .metrics.queues`,
    );
  setAction(deps, command, async (context, options: TopOptions) => {
    const view = {
      ...defaultView,
      intervalSeconds: options.interval ?? defaultView.intervalSeconds,
    };
    const { terminal } = context;
    const live = terminal !== undefined && options.once !== true && !context.json;
    return live ? runLive(context, terminal, view) : printOnce(context);
  });
}

async function printOnce(context: Context): Promise<number> {
  const sampler = new Sampler(context);
  const sample = await sampler.takeSample({
    filter: defaultView.tasks,
    order: defaultView.taskOrder,
    limit: PRINTED_TASKS,
  });
  const columns =
    context.terminal?.size().columns ?? (Number(context.env.COLUMNS) || PRINTED_COLUMNS);
  const model = sampler.getModel(defaultView)!;
  if (context.json) context.printJson(sample);
  else
    context.print(
      `${renderFrame(model, { columns, rows: Number.POSITIVE_INFINITY }, context.coloured).join('\n')}\n`,
    );
  return sample.state === undefined ? exitCodes.failed : exitCodes.ok;
}

function parseInterval(text: string): number {
  const value = parseSecondsOption(text);
  if (value < INTERVAL_SECONDS.least || value > INTERVAL_SECONDS.most)
    throw new InvalidArgumentError(
      `Expected from ${INTERVAL_SECONDS.least}s to ${INTERVAL_SECONDS.most / 60}m.`,
    );
  return value;
}
