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
import type { Connection } from '#runtime/nats/client-connection.ts';
import { parseInteger } from '../../core/arguments.ts';
import { addClusterOptions } from '../../core/options.ts';
import { isOperator } from '../../core/permissions.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { printEvents } from '../../inspect/print.ts';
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

Examples:
  mesozoo inspect
  mesozoo inspect coordinator
  mesozoo inspect master.master-1 --json
  mesozoo inspect --serve --open
  mesozoo inspect --stately ws://localhost:8080`,
    );
  addClusterOptions(command).action(async (actor: InspectionTarget | undefined) => {
    const options = command.opts<InspectOptions>();
    const url = options.stately === undefined ? undefined : parseReceiverUrl(options.stately);
    await runWithCluster(deps, command, async (context) => {
      if (!(await isOperator(context.connection)))
        throw new MesozooError(
          'NOT_ALLOWED',
          'permission denied: only operators can inspect actors',
        );
      const selected = await resolveTaskNumber(context.connection, actor);
      if (url !== undefined)
        return sendToStately(context, url, selected === undefined ? [] : [selected]);
      if (options.serve)
        return serveInspector(context, { ...options, open: options.open === true });
      return printEvents(context, selected, options.full === true || selected?.id !== undefined);
    });
  });
}

/** Turns `task.12` into `task.<id>`, because actors are published under their full ids. */
async function resolveTaskNumber(
  connection: Connection,
  actor: InspectionTarget | undefined,
): Promise<InspectionTarget | undefined> {
  if (actor?.kind !== 'task' || !/^\d+(_\d+)?$/.test(actor.id ?? '')) return actor;
  return { ...actor, id: (await findTask(connection, actor.id!)).taskId };
}

function parseActor(text: string): InspectionTarget {
  const selected = parseInspectionTarget(text);
  if (selected !== undefined) return selected;
  const kind = text.split('.', 1)[0]!;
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
