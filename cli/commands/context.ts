/**
 * `mesozoo context …`: manages the contexts (cluster addresses and credentials) in the
 * configuration file.
 */

import type { Command } from 'commander';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { decodeSecret } from '#runtime/basics/user-text.ts';
import {
  type NatsLogin,
  readAddress,
  resolveLoginFile,
  toLogin,
} from '#runtime/nats/login/address.ts';
import type { Credentials } from '#runtime/nats/login/servers.ts';
import { readInput } from '../core/bounded-input.ts';
import { resolveAddress } from '../core/config/address.ts';
import {
  readConfigFile,
  requireContext,
  resolveConfigPath,
  writeConfigFile,
} from '../core/config/config-file.ts';
import {
  type Config,
  type ContextEntry,
  contextName,
  parseConfig,
} from '../core/config/config-schema.ts';
import { findDefaultContext } from '../core/config/local-cluster.ts';
import { exitCodes } from '../core/exit-codes.ts';
import { getOption, resolveClusterOptions } from '../core/options.ts';
import type { CommandDeps } from '../core/run-command.ts';
import { formatPairs, formatTable } from '../format/table.ts';

interface AddOptions {
  readonly user?: string;
  readonly passwordStdin?: boolean;
  readonly tokenStdin?: boolean;
  readonly nkey?: string;
  readonly creds?: string;
  readonly tlsCa?: string;
  readonly tlsCert?: string;
  readonly tlsKey?: string;
  readonly tlsFirst?: boolean;
  readonly use?: boolean;
  readonly replace?: boolean;
}

interface OpenFile {
  readonly path: string;
  readonly config: Config;
}

const MASK = '***';

export function addContext(program: Command, deps: CommandDeps): void {
  const { stdout, stderr, env } = deps.platform;
  const context = program
    .command('context')
    .description('manage saved cluster addresses and credentials')
    .addHelpText(
      'after',
      `
Contexts are stored in ~/.config/mesozoo/config.json ($XDG_CONFIG_HOME), readable only by you; --config or
MESOZOO_CONFIG select another file. Precedence: --nats or --context, MESOZOO_NATS, MESOZOO_CONTEXT, the current context.

Examples:
  mesozoo context add test --nats nats://127.0.0.1:4522
  (eval "$(ssh head mesozoo user login ada)" && mesozoo context add prod --use)
  mesozoo context ls
  mesozoo --context test ps`,
    );
  /** Adds a subcommand. `run` receives an empty configuration if the file does not exist. */
  const add = (
    usage: string,
    description: string,
    examples: readonly string[],
    run: (file: OpenFile, name: string, command: Command) => void | Promise<void>,
  ): Command => {
    const command = context
      .command(usage)
      .description(description)
      .option('--config <file>', 'configuration file (MESOZOO_CONFIG)')
      .addHelpText(
        'after',
        `\nExamples:\n${examples.map((line) => `  mesozoo context ${line}`).join('\n')}`,
      );
    return command.action(async (name: unknown) => {
      await run(await openFile(command, env), typeof name === 'string' ? name : '', command);
      deps.setExitCode(exitCodes.ok);
    });
  };
  const print = (command: Command, value: unknown, text: string) =>
    stdout.write(
      getOption(command, 'json') === true ? `${JSON.stringify(value, undefined, 2)}\n` : text,
    );
  const withJson = (command: Command) => command.option('--json', 'print JSON instead of text');
  const save = (file: OpenFile, config: Config, message: string) => {
    writeConfigFile(file.path, config);
    stderr.write(`${message} (${file.path})\n`);
  };

  withJson(
    add('ls', 'list contexts; * marks the current one', ['ls', 'ls --json'], (file, _, command) => {
      const rows = Object.entries(file.config.contexts).map(([name, entry]) => ({
        ...toContextRow(name, entry),
        current: name === findDefaultContext(file.config),
      }));
      if (rows.length === 0 && getOption(command, 'json') !== true)
        stderr.write('There are no contexts. Add one with: mesozoo context add NAME --nats URL\n');
      else print(command, rows, formatContextTable(rows));
    }),
  );
  withJson(
    add(
      'show [context]',
      'show the effective address and credentials, and their source; secrets are masked',
      ['show', 'show prod', 'show --json'],
      async (_, name, command) => {
        // MESOZOO_NATS overrides the current context, but not a context that is named explicitly.
        const { address, source, warnings } =
          name === ''
            ? await resolveClusterOptions(command, env)
            : await resolveAddress(
                { context: name, config: getStringOption(command, 'config') },
                env,
              );
        for (const warning of warnings) stderr.write(`mesozoo: ${warning}\n`);
        const summary = {
          nats: address.url,
          cluster: address.cluster,
          credentials: formatCredentials(address.credentials),
          tls: address.tls ?? null,
          from: source,
        };
        const tls =
          summary.tls === null || summary.tls.isOptional
            ? 'if the server requires it'
            : `yes ${formatTls(summary.tls)}`;
        print(command, summary, formatPairs(Object.entries({ ...summary, tls: tls.trim() })));
      },
    ),
  );
  add('use <context>', 'make a context the current one', ['use prod'], (file, name) => {
    requireContext(file.config, name, file.path);
    save(file, { ...file.config, current: name }, `Switched to context ${name}`);
  });
  add('rm <context>', 'remove a context', ['rm test'], (file, name) => {
    requireContext(file.config, name, file.path);
    const { [name]: _, ...contexts } = file.config.contexts;
    const { current, ...rest } = { ...file.config, contexts };
    const updated = current === undefined || current === name ? rest : { ...rest, current };
    save(file, updated, `Removed context ${name}`);
  });
  add(
    'add <new-context>',
    'save an address and its credentials as a context; by default, those of MESOZOO_NATS',
    [
      'add prod --use',
      'add test --nats nats://127.0.0.1:4522 --cluster mz',
      'add prod --nats tls://a:4222,tls://b:4222 --creds ~/prod.creds --tls-ca ca.pem --use',
      'add staging --nats nats://c:4222 --user client --password-stdin < secret',
    ],
    async (file, name, command) => {
      const options = command.opts<AddOptions>();
      validateName(name);
      if (Object.hasOwn(file.config.contexts, name) && options.replace !== true)
        throw new MesozooError(
          'BAD_ARGUMENT',
          `the context "${name}" already exists; use --replace to overwrite it`,
        );
      const limit = { bytesMax: limits.secretsBytes, remedy: 'pass only the password or token' };
      const secret =
        options.passwordStdin || options.tokenStdin
          ? decodeSecret(await readInput(deps.platform, '-', limit), 'stdin')
          : '';
      const entry = buildEntry(command, options, secret, env);
      const config = {
        ...file.config,
        contexts: { ...file.config.contexts, [name]: entry },
        ...(options.use === true && { current: name }),
      };
      // Validate as a later read would, so that an invalid file is never written.
      parseConfig(JSON.stringify(config), file.path);
      validateAddresses(entry);
      const use =
        config.current === name ? '' : `; to switch to it, run: mesozoo context use ${name}`;
      save(file, config, `Saved context ${name}${use}`);
    },
  )
    .option('--nats <url>', 'comma-separated NATS servers')
    .option('--cluster <name>', 'cluster name, the subject prefix (default: mz)')
    .option('--user <name>', 'NATS user')
    .option('--password-stdin', "read the user's password from stdin")
    .option('--token-stdin', 'read a token from stdin')
    .option('--nkey <file>', "file with a user's nkey seed")
    .option('--creds <file>', 'credentials file with a JWT and its seed')
    .option('--tls-ca <file>', 'CA certificate for verifying the servers')
    .option('--tls-cert <file>', 'client certificate')
    .option('--tls-key <file>', 'client key')
    .option('--tls-first', 'begin with the TLS handshake, for servers with handshake_first')
    .option('--use', 'make it the current context')
    .option('--replace', 'overwrite an existing context of this name');
}

async function openFile(command: Command, env: CommandDeps['platform']['env']): Promise<OpenFile> {
  const location = resolveConfigPath(getStringOption(command, 'config'), env);
  if (location === undefined)
    throw new MesozooError('BAD_ARGUMENT', 'HOME is not set: specify a file with --config FILE');
  return { path: location.path, config: (await readConfigFile(location.path)) ?? { contexts: {} } };
}

function getStringOption(command: Command, name: string): string | undefined {
  return getOption(command, name) as string | undefined;
}

function validateName(name: string): void {
  const result = contextName.safeParse(name);
  if (result.success) return;
  throw new MesozooError(
    'BAD_ARGUMENT',
    `"${name}" is not a valid context name: ${result.error.issues[0]?.message}`,
  );
}

/** Stores file paths as absolute paths, because later commands may run in another directory. */
function buildEntry(
  command: Command,
  options: AddOptions,
  secret: string,
  env: CommandDeps['platform']['env'],
): ContextEntry {
  if ((options.user !== undefined) !== (options.passwordStdin === true))
    throw new MesozooError('BAD_ARGUMENT', '--user and --password-stdin must be used together');
  if ((options.passwordStdin || options.tokenStdin) && secret === '')
    throw new MesozooError(
      'BAD_ARGUMENT',
      'expected a password or token on stdin, but it was empty',
    );
  const login = {
    ...(options.user !== undefined && { user: options.user, password: secret }),
    ...(options.tokenStdin === true && { token: secret }),
    ...(options.creds !== undefined && { creds: resolveLoginFile(options.creds, '--creds') }),
    ...(options.nkey !== undefined && { nkey: resolveLoginFile(options.nkey, '--nkey') }),
  };
  const tls = {
    ...(options.tlsCa !== undefined && { ca: resolveLoginFile(options.tlsCa, '--tls-ca') }),
    ...(options.tlsCert !== undefined && { cert: resolveLoginFile(options.tlsCert, '--tls-cert') }),
    ...(options.tlsKey !== undefined && { key: resolveLoginFile(options.tlsKey, '--tls-key') }),
    ...(options.tlsFirst === true && { handshakeFirst: true }),
  };
  const written = { ...login, ...(Object.keys(tls).length > 0 && { tls }) };
  const url = getStringOption(command, 'nats');
  const { nats, ...rest } =
    url === undefined ? readExported(written, env) : { nats: url, ...written };
  const servers = nats.split(',').map((each) => each.trim());
  const cluster = getStringOption(command, 'cluster');
  return {
    nats: servers.length === 1 ? nats.trim() : servers,
    ...rest,
    ...(cluster !== undefined && { cluster }),
  };
}

/** Returns the login that the variables of `user login` or `whoami --env` give this shell. */
function readExported(written: NatsLogin, env: CommandDeps['platform']['env']) {
  if (!env.MESOZOO_NATS)
    throw new MesozooError(
      'BAD_ARGUMENT',
      'specify the address, for example --nats nats://a:4222, or first run the lines that "mesozoo user login USER" prints on the cluster',
    );
  const address = readAddress(env.MESOZOO_NATS, 'MESOZOO_NATS', written, env);
  // An optional CA belongs to another cluster, for which this shell has it. In a context, it would
  // make TLS required.
  const tls = address.tls?.isOptional ? undefined : address.tls;
  return {
    nats: address.url,
    cluster: env.MESOZOO_CLUSTER || undefined,
    ...toLogin({ ...address, tls }),
  };
}

/** Throws if an address is invalid. */
function validateAddresses(entry: ContextEntry): void {
  readAddress([entry.nats].flat().join(','), '--nats', entry);
}

interface ContextRow {
  readonly name: string;
  readonly nats: string;
  readonly cluster: string;
  readonly credentials: string;
}

function toContextRow(name: string, entry: ContextEntry): ContextRow {
  const { url, credentials } = readAddress([entry.nats].flat().join(','), name, entry);
  return {
    name,
    nats: url,
    cluster: entry.cluster ?? 'mz',
    credentials: entry.creds ?? entry.nkey ?? formatCredentials(credentials),
  };
}

function formatContextTable(rows: readonly (ContextRow & { readonly current: boolean })[]): string {
  return formatTable(
    [
      { title: '', value: (row) => (row.current ? '*' : '') },
      { title: 'CONTEXT', value: (row) => row.name },
      { title: 'NATS', value: (row) => row.nats },
      { title: 'CLUSTER', value: (row) => row.cluster },
      { title: 'CREDENTIALS', value: (row) => row.credentials },
    ],
    rows,
  );
}

function formatCredentials(credentials: Credentials | undefined): string {
  switch (credentials?.kind) {
    case undefined:
      return 'none';
    case 'user':
      return `user ${credentials.user}, password ${MASK}`;
    case 'token':
      return `token ${MASK}`;
    case 'nkey':
    case 'creds':
      return credentials.file;
  }
}

function formatTls(tls: object): string {
  return Object.entries(tls)
    .map(([name, file]) => `${name} ${file}`)
    .join(', ');
}
