/**
 * `mesozoo inspect [KIND[.ID]]`: shows the statecharts of a running cluster in the terminal, in a
 * browser or in Stately's inspector.
 */

import { type Command, InvalidArgumentError, Option } from 'commander';
import {
  actorKinds,
  type InspectionTarget,
  parseInspectionTarget,
} from '#protocol/cluster/inspection-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { didYouMean } from '#protocol/core/suggest.ts';
import type { CreateSource } from '#runtime/inspection/listener.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { parseInteger } from '../../core/arguments.ts';
import { addClusterOptions } from '../../core/options.ts';
import { isOperator } from '../../core/permissions.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { printEvents } from '../../inspect/print.ts';
import { RUNS_WATCHED_MAX, RunWatcher } from '../../inspect/run-watcher.ts';
import { serveInspector } from '../../inspect/serve.ts';
import { sendToStately } from '../../inspect/stately.ts';
import { findTask } from '../../tasks/lookup.ts';

interface InspectOptions {
  readonly full?: true;
  readonly serve?: true;
  readonly port: number;
  readonly host: string;
  readonly open?: true;
  readonly stately?: string;
}

/** `run.12`, or `workflow.order`. */
interface RunTarget {
  readonly kind: 'run' | 'workflow';
  readonly id: string;
}

const runTargetExamples = {
  run: 'run.12, with the number of its task',
  workflow: 'workflow.order',
};

export function addInspect(program: Command, deps: CommandDeps): void {
  const command = program
    .command('inspect')
    .description('watch statechart transitions live')
    .argument('[actor]', 'only these actors: KIND or KIND.ID', parseActor)
    .option('--full', 'include event payloads (the default for a single actor)')
    .option('--serve', 'serve a web page that draws the charts')
    .option('--port <n>', 'port of the web page; 0 picks a free one', parsePort, 4280)
    .option('--host <address>', 'address that the web page listens on', '127.0.0.1')
    .option('--open', 'open the web page in a browser')
    .addOption(
      new Option(
        '--stately <url>',
        'send the events to a receiver of @statelyai/inspect',
      ).conflicts('serve'),
    )
    .addHelpText(
      'after',
      `
Kinds: ${actorKinds.join(', ')}\nThe frequent events of quiescence are printed only if you name that kind.
run.NUMBER shows a run of a workflow, and workflow.NAME its newest ${RUNS_WATCHED_MAX} runs. These need no operator.

Examples:
  mesozoo inspect
  mesozoo inspect coordinator
  mesozoo inspect master.master-1 --json
  mesozoo inspect workflow.order
  mesozoo inspect --serve --open
  mesozoo inspect --stately ws://localhost:8080`,
    );
  addClusterOptions(command).action(async (actor: InspectionTarget | RunTarget | undefined) => {
    const options = command.opts<InspectOptions>();
    const url = options.stately === undefined ? undefined : parseReceiverUrl(options.stately);
    await runWithCluster(deps, command, async (context) => {
      const { selected, createSource, opened } = isRunTarget(actor)
        ? await selectRuns(context.connection, actor)
        : await selectActors(context.connection, actor);
      if (url !== undefined)
        return sendToStately(context, url, selected === undefined ? [] : [selected], createSource);
      const open = options.open === true;
      if (options.serve) return serveInspector(context, { ...options, open, createSource, opened });
      const isFull = options.full === true || selected?.id !== undefined;
      return printEvents(context, selected, isFull, createSource);
    });
  });
}

interface Selection {
  readonly selected?: InspectionTarget | undefined;
  readonly createSource?: CreateSource;
  readonly opened?: string | undefined;
}

function isRunTarget(actor: InspectionTarget | RunTarget | undefined): actor is RunTarget {
  return actor?.kind === 'run' || actor?.kind === 'workflow';
}

async function selectActors(
  connection: Connection,
  actor: InspectionTarget | undefined,
): Promise<Selection> {
  if (!(await isOperator(connection)))
    throw new MesozooError('NOT_ALLOWED', 'permission denied: only operators can inspect actors');
  return { selected: await resolveTaskNumber(connection, actor) };
}

/** Throws if there is no such run or workflow. */
async function selectRuns(
  { call, ports }: Connection,
  { kind, id }: RunTarget,
): Promise<Selection> {
  const run = kind === 'run' ? await call('workflow.get', { taskId: id }) : undefined;
  const { workflow } = await call('workflow.describe', { workflow: run?.workflow ?? id });
  const selection = { workflow, taskId: run?.taskId };
  return {
    createSource: (handlers) => new RunWatcher({ call, clock: ports.clock }, selection, handlers),
    opened: run && `run.${run.number}`,
  };
}

/** Turns `task.12` into `task.<id>`, because actors are published under their full ids. */
async function resolveTaskNumber(
  connection: Connection,
  actor: InspectionTarget | undefined,
): Promise<InspectionTarget | undefined> {
  if (actor?.kind !== 'task' || !/^\d+(_\d+)?$/.test(actor.id ?? '')) return actor;
  return { ...actor, id: (await findTask(connection, actor.id!)).taskId };
}

function parseActor(text: string): InspectionTarget | RunTarget {
  const selected = parseInspectionTarget(text);
  if (selected !== undefined) return selected;
  const kind = text.split('.', 1)[0]!;
  if (kind === 'run' || kind === 'workflow') {
    const id = text.slice(kind.length + 1);
    if (id !== '') return { kind, id };
    throw new InvalidArgumentError(`Expected, for example, ${runTargetExamples[kind]}.`);
  }
  if (actorKinds.some((each) => each === kind))
    throw new InvalidArgumentError(`Expected an id after the dot, for example ${kind}.1.`);
  throw new InvalidArgumentError(
    `There is no kind "${kind}".${didYouMean(kind, actorKinds)} The kinds are ${actorKinds.join(', ')}.`,
  );
}

function parsePort(text: string): number {
  const port = parseInteger(text);
  if (port < 0 || port > 65_535) throw new InvalidArgumentError('Expected a port, 0 to 65535.');
  return port;
}

function parseReceiverUrl(text: string): string {
  const protocol = URL.parse(text)?.protocol;
  if (protocol !== 'ws:' && protocol !== 'wss:')
    throw new MesozooError(
      'BAD_ARGUMENT',
      `--stately: expected the address of a WebSocket, for example ws://localhost:8080 (given: ${JSON.stringify(text)})`,
    );
  return text;
}
