/** `mesozoo secret …`: manages the secrets that services, schedules and tasks receive by name. */
import { randomUUID } from 'node:crypto';
import type { Command } from 'commander';
import { MesozooError } from '#protocol/core/errors.ts';
import { formatList } from '#protocol/core/format.ts';
import { limits } from '#protocol/core/limits.ts';
import type { SecretChangeReply, SecretListEntry } from '#protocol/services/secret-api.ts';
import { decodeSecret } from '#runtime/basics/user-text.ts';
import { readInput, toInputLabel } from '../../core/bounded-input.ts';
import type { Context, Terminal } from '../../core/context.ts';
import { printResult } from '../../core/print-result.ts';
import { type CommandDeps, setAction } from '../../core/run-command.ts';
import { formatTable } from '../../format/table.ts';
import { formatLocalTime } from '../../format/times.ts';
import type { FollowOptions } from '../../services/follow.ts';
import { send } from '../../services/requests.ts';
import { addSubcommand, detachOption } from './subcommand.ts';
import { followConsumers, formatConsumers } from './values.ts';

interface SetOptions extends FollowOptions {
  readonly from?: string;
  readonly owner?: string;
}

const TABLE_WIDTH = 120;
const [CTRL_C, CTRL_D, CTRL_U] = ['\u0003', '\u0004', '\u0015'];
const BACKSPACES = ['\u007f', '\b'];
const nameArgument = ['<secret-name>', 'a name such as shop/db-password'] as const;

export function addSecret(program: Command, deps: CommandDeps): void {
  const secret = program
    .command('secret')
    .description('manage the secrets of services, schedules and tasks')
    .addHelpText(
      'after',
      `
No command shows a value, but whoever may deploy code that receives a secret can read it.

Examples:
  mesozoo secret set shop/db-password
  mesozoo submit --secret PGPASSWORD=secret:shop/db-password -- psql -c 'select 1'
  mesozoo secret ls`,
    );
  addSet(secret, deps);

  const list = addSubcommand(secret, 'ls', 'list secrets, and what uses them', ['']);
  setAction(deps, list, async (context) => {
    const { secrets } = await send(context, 'secret.list', {});
    const none = 'There are no secrets. Create one with: mesozoo secret set NAME\n';
    return printResult(context, secrets, secrets.length > 0 ? formatSecrets(secrets) : none);
  });

  const remove = addSubcommand(secret, 'rm', 'remove a secret that nothing uses', [
    'shop/db-password',
  ]);
  setAction(deps, remove.argument(...nameArgument), async (context, name: string) => {
    const reply = await context.connection.call('secret.remove', { name });
    return printResult(context, reply, `${reply.name} is removed\n`);
  });
}

function addSet(secret: Command, deps: CommandDeps): void {
  const command = addSubcommand(
    secret,
    'set',
    'set a secret from stdin or a file, and update the services that use it',
    [
      'shop/db-password',
      'shop/db-password --owner ci < password.txt',
      'shop/tls-key --from key.pem',
    ],
  )
    .argument(...nameArgument)
    .option('--from <file>', 'read the value from a file')
    .option('--owner <user>', 'the user who can use the secret (operators only; default: you)')
    .option(...detachOption);
  setAction(deps, command, async (context, name: string, options: SetOptions) => {
    const value = await readValue(context, name, options.from);
    const request = { name, value, owner: options.owner, idempotencyKey: randomUUID() };
    const reply = await send(context, 'secret.set', request);
    const afterFailure = `${name} keeps the new value, but not every service runs with it: set a correct value, or try this one again with "mesozoo service restart NAME"`;
    return followConsumers(context, reply, options, { text: formatChange(reply), afterFailure });
  });
}

/** Throws BAD_ARGUMENT, whose message never contains the value. */
async function readValue(context: Context, name: string, file = '-'): Promise<string> {
  const { terminal } = context;
  const limit = { bytesMax: limits.secretValueBytes, remedy: 'a secret cannot be longer' };
  const value =
    file === '-' && terminal !== undefined
      ? await promptHidden(context, terminal, `Value of ${name}: `)
      : decodeSecret(await readInput(context, file, limit), toInputLabel(file));
  if (value !== '') return value;
  // An unset shell variable must not replace a password.
  throw new MesozooError('BAD_ARGUMENT', `the value is empty, so ${name} is not changed`);
}

/** Reads a line without echo. Resolves with an empty text at Ctrl-C. Throws BAD_ARGUMENT. */
async function promptHidden(context: Context, terminal: Terminal, prompt: string): Promise<string> {
  const entered = Promise.withResolvers<void>();
  let keys: string[] = [];
  let hasEnded = false;
  let hasMoreLines = false;
  const listener = terminal.onKey((key) => {
    const isNewline = key === '\r' || key === '\n';
    // The keys of a pasted text arrive together, so we see those that follow its first line.
    if (hasEnded) hasMoreLines ||= !isNewline;
    else if (isNewline || key === CTRL_D || key === CTRL_C) {
      if (key === CTRL_C) keys = [];
      hasEnded = true;
      entered.resolve();
    } else if (key === CTRL_U) keys = [];
    else if (BACKSPACES.includes(key)) keys.pop();
    else if (!key.startsWith('\u001b')) keys.push(key);
  });
  context.stdout.write(prompt);
  await entered.promise;
  listener.stop();
  context.stdout.write('\n');
  if (!hasMoreLines) return keys.join('');
  throw new MesozooError('BAD_ARGUMENT', 'the value has several lines: read it with --from FILE');
}

function formatChange({ name, version, changed, services, outdated }: SecretChangeReply): string {
  const users = services.length > 0 ? `; used by ${formatConsumers(services)}` : '';
  return [
    `${name} ${changed ? 'is' : 'has this value already, and stays'} at version ${version}${users}\n`,
    ...outdated.map(
      (service) =>
        `${service} runs with an earlier value; to deploy this one, run: mesozoo service restart ${service}\n`,
    ),
  ].join('');
}

function formatSecrets(secrets: readonly SecretListEntry[]): string {
  const formatUsers = ({ usedBy, userCount }: SecretListEntry) =>
    formatList(usedBy, usedBy.length, userCount);
  return formatTable<SecretListEntry>(
    [
      { title: 'NAME', value: ({ name }) => name },
      { title: 'VERSION', value: ({ version }) => version },
      { title: 'OWNER', value: ({ owner }) => owner },
      { title: 'CHANGED', value: ({ atMs }) => formatLocalTime(atMs) },
      { title: 'USED BY', minWidth: 20, value: (one) => formatUsers(one) || '-' },
    ],
    secrets,
    TABLE_WIDTH,
  );
}
