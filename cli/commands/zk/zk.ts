/** `mesozoo zk …`: reads and changes znodes, like ZooKeeper's own command line. */

import type { Command } from 'commander';
import { toJsonData } from '#protocol/core/codec.ts';
import { ignoreCodes, MesozooError, rewordError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { CallReply, CallRequest } from '#protocol/nats/calls.ts';
import type { StatBody, ZnodeRequestName } from '#protocol/znodes/znode-api.ts';
import { pages } from '#runtime/nats/pages.ts';
import { parseInteger } from '../../core/arguments.ts';
import { readInput } from '../../core/bounded-input.ts';
import type { Context } from '../../core/context.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { addClusterOptions } from '../../core/options.ts';
import { printResult } from '../../core/print-result.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { decodeReplyData } from '../../format/reply-bytes.ts';
import { formatPairs } from '../../format/table.ts';
import { formatLocalTime } from '../../format/times.ts';
import { formatAcl, parseAcl } from '../../format/znode-acl.ts';
import { sendWithAuth } from './zk-login.ts';
import { addMigration } from './zk-migration.ts';
import { holdEphemeral, watchPath } from './zk-session.ts';

/**
 * Paths per multi request, or concurrent reads. This many fit in one message at the maximum path
 * length.
 */
const BATCH_SIZE = 100;

export interface ZkOptions {
  readonly auth?: string;
}

export function addZk(program: Command, deps: CommandDeps): void {
  const zk = program
    .command('zk')
    .description('read and change znodes')
    .addHelpText(
      'after',
      `
If DATA is "-", it is read from stdin. With --auth user:password, requests are authenticated as that user.
No ACL binds an operator, but only the cluster writes below /mesos and /mesozoo.

Examples:
  mesozoo zk ls /
  mesozoo zk create -p /config/colour green
  mesozoo zk get /config/colour
  mesozoo zk set -v 0 /config/colour blue       only if the version is still 0
  mesozoo zk create -p -e -s /services/web/ 10.0.0.7:80
  mesozoo zk watch /config/colour`,
    );
  addClusterOptions(zk);
  /** Adds a subcommand whose `run` gets a cluster connection. */
  const add = (
    usage: string,
    description: string,
    examples: readonly string[],
    set: (command: Command) => Command,
    run: (
      context: Context,
      options: ZkOptions & Record<string, unknown>,
      ...args: string[]
    ) => Promise<number>,
  ) => {
    const command = set(zk.command(usage).description(description));
    addClusterOptions(command)
      .option('--auth <user:password>', 'authenticate with the digest scheme')
      .addHelpText(
        'after',
        `\nExamples:\n${examples.map((line) => `  mesozoo zk ${line}`).join('\n')}`,
      )
      .action(async (...actionArguments: unknown[]) => {
        const options = command.opts<ZkOptions & Record<string, unknown>>();
        const args = actionArguments.slice(0, command.registeredArguments.length) as string[];
        await runWithCluster(deps, command, (context) => run(context, options, ...args));
      });
  };

  add(
    'ls',
    "list a znode's children",
    ['ls /', 'ls /mesozoo/agents --json'],
    (command) => withPath(command, '/'),
    list,
  );
  add(
    'get',
    "print a znode's data",
    ['get /config/colour', 'get --auth me:secret /private'],
    withPath,
    get,
  );
  add('stat', "print a znode's Stat", ['stat /mesos'], withPath, stat);
  add(
    'set',
    "replace a znode's data",
    ['set /config/colour blue', 'set -v 3 /config/colour blue', 'set /config/page - < page.html'],
    (command) => withVersion(withPath(command)).argument('<data>', 'text, or "-" for stdin'),
    set,
  );
  add(
    'create',
    'create a znode and print its path',
    [
      'create -p /config/colour green',
      'create -s /queue/item- first',
      'create -p -e /services/web/1 10.0.0.7:80',
    ],
    (command) =>
      withPath(command)
        .argument('[data]', 'text, or "-" for stdin')
        .option('-e, --ephemeral', 'create an ephemeral znode and hold its session until Ctrl-C')
        .option('-s, --sequential', 'append a ten-digit sequence number to the path')
        .option('-p, --parents', 'create missing parents'),
    create,
  );
  add(
    'delete',
    'delete a znode',
    ['delete /config/colour', 'delete -v 3 /config/colour', 'delete -r /config'],
    (command) =>
      withVersion(withPath(command)).option(
        '-r, --recursive',
        'also delete its descendants, in batches',
      ),
    remove,
  );
  add(
    'watch',
    'print every change of a znode until Ctrl-C',
    ['watch /config/colour', 'watch /mesos --json'],
    withPath,
    watchPath,
  );
  add(
    'acl',
    "show or replace a znode's ACL",
    ['acl /config', 'acl /private auth:me:secret:cdrwa world:anyone:r'],
    (command) =>
      withVersion(withPath(command)).argument('[acl...]', 'scheme:id:permissions (cdrwa)'),
    acl,
  );
  addMigration(zk, deps);
}

function withPath(command: Command, byDefault?: string): Command {
  return byDefault === undefined
    ? command.argument('<path>', 'absolute znode path')
    : command.argument('[path]', 'absolute znode path', byDefault);
}

function withVersion(command: Command): Command {
  return command.option(
    '-v, --version <number>',
    'only if the znode has this version',
    parseInteger,
  );
}

/** Sends one znode request without a session. */
export function requestZnode<Name extends `znode.${ZnodeRequestName}`>(
  { connection }: Context,
  options: ZkOptions,
  name: Name,
  request: CallRequest<Name>,
): Promise<CallReply<Name>> {
  return sendWithAuth(connection, options.auth, (fields) =>
    connection.call<Name>(name, { ...request, ...fields }),
  ).catch((error) => {
    throw addPathToError(error, (request as { path?: string }).path);
  });
}

/** Adds the path to errors such as "the znode does not exist". */
function addPathToError(error: unknown, path: string | undefined): unknown {
  if (!(error instanceof MesozooError) || path === undefined || error.message.includes(path))
    return error;
  return rewordError(error, `${path}: ${error.message}`);
}

async function list(context: Context, options: ZkOptions, path = '/'): Promise<number> {
  const names = await listChildren(context, options, path);
  if (context.json) context.printJson(names);
  else for (const name of names) context.print(`${name}\n`);
  return exitCodes.ok;
}

async function listChildren(context: Context, options: ZkOptions, path: string): Promise<string[]> {
  return (await listChildPages(context, options, { path })).flatMap(({ children }) => children);
}

async function listChildPages(
  { connection }: Context,
  options: ZkOptions,
  request: { readonly path: string; readonly changedSince?: number },
) {
  try {
    const read = (fields: object) =>
      Array.fromAsync(pages(connection, 'znode.children', { ...request, ...fields }));
    return await sendWithAuth(connection, options.auth, read);
  } catch (error) {
    throw addPathToError(error, request.path);
  }
}

async function get(context: Context, options: ZkOptions, path = ''): Promise<number> {
  const reply = await requestZnode(context, options, 'znode.get', { path });
  const data = decodeReplyData(reply);
  if (context.json) context.printJson({ path, ...toJsonData(data), stat: reply.stat });
  else {
    context.print(data);
    if (context.stdout.isTTY === true && data.length > 0 && data.at(-1) !== 0x0a)
      context.print('\n');
  }
  return exitCodes.ok;
}

async function stat(context: Context, options: ZkOptions, path = ''): Promise<number> {
  const { exists, stat: found } = await requestZnode(context, options, 'znode.exists', { path });
  if (!exists || found === undefined) {
    context.report(`mesozoo: ${path} does not exist`);
    return exitCodes.failed;
  }
  return printResult(context, found, formatStat(found));
}

/** Formats a Stat with the field names of ZooKeeper's command line. */
export function formatStat(found: StatBody): string {
  return formatPairs([
    ['cZxid', String(found.czxid)],
    ['ctime', formatLocalTime(found.ctimeMs)],
    ['mZxid', String(found.mzxid)],
    ['mtime', formatLocalTime(found.mtimeMs)],
    ['pZxid', String(found.pzxid)],
    ['cversion', String(found.cversion)],
    ['dataVersion', String(found.version)],
    ['aclVersion', String(found.aversion)],
    ['ephemeralOwner', found.ephemeralOwner === '' ? '-' : found.ephemeralOwner],
    ['dataLength', String(found.dataLength)],
    ['numChildren', String(found.numChildren)],
  ]);
}

async function set(
  context: Context,
  options: ZkOptions & { version?: number },
  path = '',
  data = '',
): Promise<number> {
  const reply = await requestZnode(context, options, 'znode.set', {
    path,
    data: await readData(context, data),
    version: options.version ?? -1,
  });
  if (context.json) context.printJson(reply);
  return exitCodes.ok;
}

async function create(
  context: Context,
  options: ZkOptions & { ephemeral?: boolean; sequential?: boolean; parents?: boolean },
  path = '',
  data?: string,
): Promise<number> {
  if (options.parents === true) await createParents(context, options, path);
  const request = {
    path,
    data: await readData(context, data ?? ''),
    sequential: options.sequential === true,
  };
  if (options.ephemeral === true) return holdEphemeral(context, options, request);
  const reply = await requestZnode(context, options, 'znode.create', request);
  return printResult(context, reply, `${reply.path}\n`);
}

async function createParents(context: Context, options: ZkOptions, path: string): Promise<void> {
  const names = path.split('/').slice(1, -1);
  for (let depth = 1; depth <= names.length; depth++) {
    const parent = `/${names.slice(0, depth).join('/')}`;
    if (await znodeExists(context, options, parent)) continue;
    // Another client may create it first, which is fine.
    await requestZnode(context, options, 'znode.create', { path: parent }).catch(
      ignoreCodes('NODE_EXISTS'),
    );
  }
}

/** A znode that the caller may not read exists, and may still allow creating children. */
async function znodeExists(context: Context, options: ZkOptions, path: string): Promise<boolean> {
  try {
    return (await requestZnode(context, options, 'znode.exists', { path })).exists;
  } catch (error) {
    if (!(error instanceof MesozooError) || error.code !== 'NO_AUTH') throw error;
    return true;
  }
}

async function remove(
  context: Context,
  options: ZkOptions & { version?: number; recursive?: boolean },
  path = '',
): Promise<number> {
  const { recursive, version = -1 } = options;
  // Check the version before deleting any descendant.
  if (recursive === true && version !== -1)
    await requestZnode(context, options, 'znode.multi', {
      operations: [{ op: 'check', path, version }],
    });
  if (recursive === true) await removeDescendants(context, options, [path]);
  await requestZnode(context, options, 'znode.delete', { path, version });
  return exitCodes.ok;
}

/** Lists before it deletes, so that a subtree which the caller may not read stops it with nothing lost. */
async function removeDescendants(
  context: Context,
  options: ZkOptions,
  tops: readonly string[],
): Promise<void> {
  const { paths, unlisted } = await listDescendants(context, options, tops);
  const tryDelete = (batch: readonly string[]) =>
    requestZnode(context, options, 'znode.multi', {
      operations: batch.map((path) => ({ op: 'delete', path }) as const),
    }).then(
      () => true,
      (error) => {
        if (error instanceof MesozooError && error.definite) return false;
        throw error;
      },
    );
  for (let start = 0; start < paths.length; start += BATCH_SIZE) {
    const batch = paths.slice(start, start + BATCH_SIZE);
    if (await tryDelete(batch)) continue;
    const presumedLeaves = batch.filter((path) => unlisted.has(path));
    await removeDescendants(context, options, presumedLeaves);
    if (presumedLeaves.length > 0 && (await tryDelete(batch))) continue;
    // A multi fails as a whole. Delete one by one, so that the error names the znode.
    // NO_NODE means that another client has already deleted it.
    for (const path of batch)
      await requestZnode(context, options, 'znode.delete', { path }).catch(ignoreCodes('NO_NODE'));
  }
}

/**
 * Lists descendants, children before their parents. It does not look into the `unlisted` ones, whose
 * subtrees are small and readable: most are leaves, and each would cost a request.
 */
async function listDescendants(context: Context, options: ZkOptions, tops: readonly string[]) {
  const paths: string[] = [];
  const unlisted = new Set<string>();
  const parents = [...tops];
  // Nothing has changed since this zxid, so `changed` has only the large and unreadable subtrees.
  const changedSince = Number.MAX_SAFE_INTEGER;
  for (let visited = 0; visited < parents.length;) {
    const batch = parents.slice(visited, visited + BATCH_SIZE);
    visited += batch.length;
    const listings = await Promise.all(
      batch.map((path) =>
        listChildPages(context, options, { path, changedSince }).catch(ignoreCodes('NO_NODE')),
      ),
    );
    for (const [index, parent] of batch.entries())
      for (const { children, changed } of listings[index] ?? []) {
        const own = children.map((name) => `${parent === '/' ? '' : parent}/${name}`);
        const mustList = new Set(changed ?? own.keys());
        for (const [position, path] of own.entries()) {
          paths.push(path);
          if (mustList.has(position)) parents.push(path);
          else unlisted.add(path);
        }
      }
  }
  return { paths: paths.reverse(), unlisted };
}

async function acl(
  context: Context,
  options: ZkOptions & { version?: number },
  path = '',
  words: unknown = [],
): Promise<number> {
  const entries = words as readonly string[];
  if (entries.length > 0) {
    await requestZnode(context, options, 'znode.acl.set', {
      path,
      acl: entries.map(parseAcl),
      version: options.version ?? -1,
    });
    return exitCodes.ok;
  }
  const reply = await requestZnode(context, options, 'znode.acl.get', { path });
  if (context.json) context.printJson(reply);
  else for (const entry of reply.acl) context.print(`${formatAcl(entry)}\n`);
  return exitCodes.ok;
}

export async function readData(context: Context, data: string): Promise<Uint8Array> {
  const limit = { bytesMax: limits.znodeDataBytes, remedy: 'a znode cannot hold more' };
  return data === '-' ? readInput(context, data, limit) : Buffer.from(data);
}
