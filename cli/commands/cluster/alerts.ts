/** `mesozoo status webhook`, `heartbeat`, `mute` and `unmute`. */

import { type Command, Option } from 'commander';
import {
  type Mute,
  type ReceiverName,
  type WebhookFormat,
  webhookFormats,
} from '#protocol/cluster/alert-api.ts';
import type { ProblemCode } from '#protocol/cluster/problems.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { formatDuration } from '#protocol/core/format.ts';
import { limits } from '#protocol/core/limits.ts';
import { decodeText } from '#runtime/basics/user-text.ts';
import { parseSecondsOption } from '../../core/arguments.ts';
import { readInput } from '../../core/bounded-input.ts';
import type { Context } from '../../core/context.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { printResult } from '../../core/print-result.ts';
import { type CommandDeps, setAction } from '../../core/run-command.ts';
import { sanitize } from '../../format/sanitize.ts';

/** The leader waits up to 10 s for the receiver. */
const TEST_OPTIONS = { deadlineMs: 15_000, isLongRunning: true };

export function addAlertCommands(status: Command, deps: CommandDeps): void {
  addReceiver(status, deps, 'webhook', 'set or test the URL to which problems are posted');
  addReceiver(status, deps, 'heartbeat', 'set or test the URL that is called every minute');
  const mute = status
    .command('mute')
    .description('mute a problem for a time, or list the mutes')
    .argument('[code]', "the problem's code")
    .argument('[object]', 'such as host/n1 (default: all)')
    .option('--for <time>', 'for how long, such as 2d', parseSecondsOption)
    .addHelpText(
      'after',
      '\nA muted problem stays listed, but is not posted and does not change the exit code.\n\nExample:\n  mesozoo status mute DISK_FILLING host/n1 --for 2d',
    );
  setAction(deps, mute, runMute);
  const unmute = status
    .command('unmute')
    .description('end a mute')
    .argument('<code>', "the problem's code")
    .argument('[object]', 'such as host/n1 (default: all)')
    .addHelpText('after', '\nExample:\n  mesozoo status unmute DISK_FILLING');
  setAction(deps, unmute, async (context, code: ProblemCode, object: string | undefined) => {
    const reply = await context.connection.call('alert.unmute', { code, object });
    return printResult(context, reply, `Mutes ended: ${reply.removed}\n`);
  });
}

function addReceiver(
  status: Command,
  deps: CommandDeps,
  name: ReceiverName,
  summary: string,
): void {
  const command = status
    .command(name)
    .description(summary)
    .argument('[url]', 'the new URL; - reads it from stdin, which hides it from other accounts')
    .option('--test', 'let the leading master call the URL now')
    .addOption(new Option('--remove', 'remove the URL').conflicts('test'))
    .addHelpText(
      'after',
      `\nThe URL is a secret, and is never shown. Exits with 1 if the last request to it has failed.\n\nExample:\n  mesozoo status ${name} https://example.org/hooks/TOKEN --test`,
    );
  if (name === 'webhook')
    command.addOption(
      new Option('--format <name>', 'the format of the posts (default: by the URL)').choices(
        webhookFormats,
      ),
    );
  setAction(deps, command, runReceiver.bind(undefined, name));
}

async function runReceiver(
  receiver: ReceiverName,
  context: Context,
  word: string | undefined,
  { test, remove, format }: { test?: boolean; remove?: boolean; format?: WebhookFormat },
): Promise<number> {
  const { call } = context.connection;
  if (remove && word !== undefined)
    throw new MesozooError('BAD_ARGUMENT', 'specify either a URL or --remove');
  if (format !== undefined && word === undefined)
    throw new MesozooError('BAD_ARGUMENT', '--format belongs to a URL: specify that too');
  const limit = { bytesMax: limits.secretValueBytes, remedy: 'pass only the URL' };
  const url =
    word === '-' ? decodeText(await readInput(context, word, limit), 'stdin').trim() : word;
  if (remove || url !== undefined) await call('alert.set', { receiver, url: url ?? null, format });
  const view = test
    ? await call('alert.test', { receiver }, TEST_OPTIONS)
    : (await call('alert.get', {}))[receiver];
  const state = view.isSet ? 'is set' : 'is not set';
  const hasPassed = test && view.failure === undefined;
  printResult(context, view, `The ${receiver} URL ${hasPassed ? 'has accepted a test' : state}.\n`);
  if (view.failure === undefined) return exitCodes.ok;
  context.report(
    `mesozoo: the last request to the ${receiver} URL failed (${view.failure}): ${view.remedy ?? 'check the URL'}`,
  );
  return exitCodes.failed;
}

async function runMute(
  context: Context,
  code: ProblemCode | undefined,
  object: string | undefined,
  { for: seconds }: { for?: number },
): Promise<number> {
  const { call, ports } = context.connection;
  const nowMs = ports.clock.wallMs();
  const format = (mute: Mute) =>
    `${mute.code} of ${sanitize(mute.object ?? 'all objects')} is muted for ${formatDuration(mute.untilMs - nowMs)}.\n`;
  if (code === undefined && seconds === undefined) {
    const { mutes } = await call('alert.get', {});
    return printResult(context, { mutes }, mutes.map(format).join('') || 'Nothing is muted.\n');
  }
  if (code === undefined || seconds === undefined)
    throw new MesozooError('BAD_ARGUMENT', 'a mute needs a code and a time, such as --for 2d');
  const reply = await call('alert.mute', { code, object, seconds });
  if (reply.matches === 0)
    context.report(
      'mesozoo: no present problem matches; "mesozoo status --json" has their objects',
    );
  return printResult(context, reply, format(reply));
}
