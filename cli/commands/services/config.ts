/** `mesozoo config …`: manages the versioned configuration keys that services map. */

import { randomUUID } from 'node:crypto';
import type { Command } from 'commander';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { ConfigChangeReply, ConfigVersionView } from '#protocol/services/config-api.ts';
import { decodeVerbatim } from '#runtime/basics/user-text.ts';
import { parseCount } from '../../core/arguments.ts';
import { readInput, toInputLabel } from '../../core/bounded-input.ts';
import type { Context } from '../../core/context.ts';
import { printResult } from '../../core/print-result.ts';
import { type CommandDeps, setAction } from '../../core/run-command.ts';
import { keepControls } from '../../format/sanitize.ts';
import { formatTable } from '../../format/table.ts';
import { formatLocalTime } from '../../format/times.ts';
import type { FollowOptions } from '../../services/follow.ts';
import { send } from '../../services/requests.ts';
import { addSubcommand, detachOption, parseNonNegative } from './subcommand.ts';
import { followConsumers, formatConsumers } from './values.ts';

interface ChangeOptions extends FollowOptions {
  readonly ifVersion?: number;
  readonly file?: string;
  readonly to?: number;
}

const TABLE_WIDTH = 100;
const keyArgument = ['<config-key>', 'a key such as web/greeting'] as const;
const ifVersionOption = [
  '--if-version <number>',
  'only if the key has this version (0: only if it does not exist)',
  parseNonNegative,
] as const;

export function addConfig(program: Command, deps: CommandDeps): void {
  const config = program
    .command('config')
    .description('manage the configuration keys of services')
    .addHelpText(
      'after',
      `
Everyone can read the values, so use "mesozoo secret" for passwords. For the settings
of the command line itself, see "mesozoo context".

Examples:
  mesozoo config set web/greeting Hello
  mesozoo config get web/greeting
  mesozoo config rollback web/greeting`,
    );
  addSet(config, deps);
  addQueries(config, deps);
  addRollback(config, deps);
  addRemove(config, deps);
}

function addSet(config: Command, deps: CommandDeps): void {
  const command = addSubcommand(config, 'set', 'set a key, and update the services that map it', [
    'web/greeting Hello',
    'web/greeting Welcome --if-version 1',
    'web/nginx.conf --file nginx.conf',
    'web/nginx.conf - < nginx.conf',
  ])
    .argument(...keyArgument)
    .argument('[value]', 'the new value; - reads stdin')
    .option('-f, --file <file>', 'read the value from a file')
    .option(...ifVersionOption)
    .option(...detachOption);
  setAction(
    deps,
    command,
    async (context, key: string, word: string | undefined, options: ChangeOptions) => {
      const value = await readValue(context, word, options.file);
      const request = { key, value, ifVersion: options.ifVersion, idempotencyKey: randomUUID() };
      return followChange(context, await send(context, 'config.set', request), options);
    },
  );
}

function addQueries(config: Command, deps: CommandDeps): void {
  const get = addSubcommand(config, 'get', 'print the value of a key', [
    'web/greeting',
    'web/nginx.conf --version 2 > nginx.conf',
  ])
    .argument(...keyArgument)
    .option('-v, --version <number>', 'print this version (default: the current one)', parseCount);
  setAction(deps, get, async (context, key: string, { version }: { version?: number }) => {
    const reply = await send(context, 'config.get', { key, version });
    // A file or pipe receives the exact value.
    if (!context.stdout.isTTY) return printResult(context, reply, keepControls(reply.value));
    return printResult(context, reply, reply.value.replace(/\n?$/, '\n'));
  });

  const list = addSubcommand(config, 'ls', 'list keys', ['', 'web/']);
  list.argument('[prefix]', 'only keys that start with this text');
  setAction(deps, list, async (context, word: string | undefined) => {
    const prefix = word?.replace(/^\/config(\/|$)/, '');
    const { keys } = await send(context, 'config.list', { prefix });
    const none = `There are no ${prefix ? 'such ' : ''}keys. Create one with: mesozoo config set KEY VALUE\n`;
    return printResult(context, keys, keys.length > 0 ? formatVersions(keys, 'owner') : none);
  });

  const history = addSubcommand(config, 'history', 'list the versions of a key, newest first', [
    'web/greeting',
  ]);
  setAction(deps, history.argument(...keyArgument), async (context, key: string) => {
    const { versions } = await send(context, 'config.history', { key });
    return printResult(context, versions, formatVersions(versions, 'author'));
  });
}

function addRollback(config: Command, deps: CommandDeps): void {
  const command = addSubcommand(config, 'rollback', 'set an earlier value, as a new version', [
    'web/greeting',
    'web/greeting --to 3',
  ])
    .argument(...keyArgument)
    .option('--to <number>', 'the version (default: the previous one)', parseCount)
    .option(...ifVersionOption)
    .option(...detachOption);
  setAction(deps, command, async (context, key: string, options: ChangeOptions) => {
    const { to: version, ifVersion } = options;
    const request = { key, version, ifVersion, idempotencyKey: randomUUID() };
    return followChange(context, await send(context, 'config.rollback', request), options);
  });
}

function addRemove(config: Command, deps: CommandDeps): void {
  const command = addSubcommand(config, 'rm', 'remove a key with its history', ['web/greeting'])
    .argument(...keyArgument)
    .option(...ifVersionOption)
    .option('--force', 'also if services map it; they can then start no instance');
  setAction(
    deps,
    command,
    async (context, key: string, options: ChangeOptions & { force?: boolean }) => {
      const request = { key, ifVersion: options.ifVersion, force: options.force };
      const reply = await context.connection.call('config.remove', request);
      return printResult(context, reply, `${reply.key} is removed\n`);
    },
  );
}

/** Stdin is read only on request: otherwise an unset shell variable could roll out an empty value. */
async function readValue(context: Context, word?: string, file?: string): Promise<string> {
  if ((word === undefined) === (file === undefined))
    throw new MesozooError(
      'BAD_ARGUMENT',
      'specify exactly one of a value, --file FILE, and - for stdin',
    );
  if (word !== undefined && word !== '-') return word;
  const remedy = "use a service's files or uris instead";
  const path = word ?? file!;
  const bytes = await readInput(context, path, { bytesMax: limits.configValueBytes, remedy });
  // Several lines may be a file that needs its line ends.
  return decodeVerbatim(bytes, toInputLabel(path)).replace(/^([^\r\n]*)\r\n?$/, '$1\n');
}

/** Follows the deployments that a new value has started, and returns the exit code. */
function followChange(context: Context, reply: ConfigChangeReply, options: FollowOptions) {
  const { key, version, services } = reply;
  return followConsumers(context, reply, options, {
    text: `${key} is at version ${version}${services.length > 0 ? `; mapped by ${formatConsumers(services)}` : ''}\n`,
    afterFailure: `${key} keeps the new value; to undo that, run: mesozoo config rollback ${key}`,
  });
}

function formatVersions(versions: readonly ConfigVersionView[], user: 'owner' | 'author'): string {
  return formatTable<ConfigVersionView>(
    [
      { title: 'KEY', value: ({ key }) => key },
      { title: 'VERSION', value: ({ version }) => version },
      { title: user.toUpperCase(), value: (version) => version[user] },
      { title: 'CHANGED', value: ({ atMs }) => formatLocalTime(atMs) },
      { title: 'BYTES', align: 'right', value: ({ bytes }) => bytes },
      { title: 'VALUE', minWidth: 20, value: ({ value }) => value },
    ],
    versions,
    TABLE_WIDTH,
  );
}
