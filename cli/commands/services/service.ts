/** `mesozoo service …`: deploys and manages long-running services. */

import { randomUUID } from 'node:crypto';
import { type Command, InvalidArgumentError, Option } from 'commander';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { InstanceCount } from '#protocol/services/service-spec.ts';
import { parseCount } from '../../core/arguments.ts';
import type { Context, Platform } from '../../core/context.ts';
import { addClusterOptions } from '../../core/options.ts';
import { printResult } from '../../core/print-result.ts';
import { type CommandDeps, runWithCluster, setAction } from '../../core/run-command.ts';
import { keepControls } from '../../format/sanitize.ts';
import { applyFile, planFile, rollBackApplication } from '../../services/application.ts';
import type { ComposeOptions } from '../../services/compose/compose-file.ts';
import { checkComposeHost } from '../../services/compose-host.ts';
import { type FollowOptions, followChange } from '../../services/follow.ts';
import { formatHistory, formatServices, formatStatus } from '../../services/format.ts';
import { printLogs } from '../../services/logs.ts';
import { requireApplicationOwner } from '../../services/owner.ts';
import { send } from '../../services/requests.ts';
import { runOnce } from '../../services/run.ts';
import {
  removeWithVolumes,
  restartServices,
  type Selection,
  stopServices,
} from '../../services/selection.ts';
import { addIngress } from './ingress.ts';
import { addSubcommand, detachOption, parseNonNegative } from './subcommand.ts';

const serviceArgument = ['<service>', 'service name'] as const;
const applicationOption = ['-a, --application <name>', 'the services of this application'] as const;

interface SelectionOptions extends FollowOptions, ComposeOptions {
  readonly file?: string;
  readonly application?: string;
  readonly volumes?: boolean;
  readonly owner?: string;
}

export function addService(program: Command, deps: CommandDeps): void {
  const service = program
    .command('service')
    .description('deploy, update and scale long-running services')
    .addHelpText(
      'after',
      `
A command that changes a service follows the deployment, and exits with 0 only if it succeeds.
Ctrl-C stops waiting, but the deployment continues. A minimal service file:

  name: web
  count: 3
  command: exec python3 -m http.server $PORT0
  resources: { cpus: 0.1, mem: 64, ports: 1 }
  listen: 8000

Examples:
  mesozoo service apply web.yaml
  mesozoo service status web
  mesozoo service logs -f web
  mesozoo service rollback web`,
    );
  addFileCommands(service, deps);
  addQueries(service, deps);
  addDeployments(service, deps);
  addShutdowns(service, deps);
  addIngress(service, deps);

  const run = addSubcommand(
    service,
    'run',
    "run one command with a service's image, files, variables and secrets; it ends with this command",
    ['web -- ./manage.py createsuperuser --noinput'],
  )
    .argument(...serviceArgument)
    .argument('<command...>', 'a program and its arguments');
  setAction(deps, run, runOnce);
}

type FileOptions = Parameters<typeof applyFile>[3] &
  ComposeOptions & { readonly print?: true; readonly dryRun?: true };

function addFileCommands(service: Command, deps: CommandDeps): void {
  const setFileAction = (command: Command, run: typeof applyFile) =>
    addClusterOptions(addFileOptions(command))
      .argument('<file>', 'a service file in YAML or JSON, or a compose.yaml; - reads stdin')
      .action(async (path: string, options: FileOptions) => {
        const { openFile } = await importOpenFile();
        const { file, compose } = await openFile(path, deps.platform, options);
        if (options.print) return void deps.platform.stdout.write(keepControls(file.text));
        const services = file.readServices(deps.platform.env);
        for (const warning of file.warnings)
          deps.platform.stderr.write(`mesozoo: warning: ${warning}\n`);
        await runWithCluster(deps, command, async (context) => {
          if (compose) await checkComposeHost(context, compose, services, options);
          return run(context, file, services, options);
        });
      });

  const apply = addSubcommand(service, 'apply', 'create or update the services of a file', [
    'web.yaml',
    'app.yaml --var TAG=v2 --env-file .env',
    'compose.yaml',
    '--detach - < web.json',
  ])
    .option(...detachOption)
    .option('--dry-run', 'only list the files of the sources, and show the plan');
  setFileAction(apply, (context, file, services, options: FileOptions) =>
    (options.dryRun ? planFile : applyFile)(context, file, services, options),
  );

  const plan = addSubcommand(
    service,
    'plan',
    'show what apply would do; fail if it would be refused or does not fit',
    ['web.yaml', '--print compose.yaml'],
  ).option('--print', 'only print the service file that a Compose file is translated to');
  setFileAction(plan, planFile);
}

function addFileOptions(command: Command): Command {
  const append = (value: string, earlier: string[] = []) => [...earlier, value];
  return command
    .option('--owner <user>', "for operators: the file's application is that of this user")
    .option('--var <NAME=VALUE>', 'set a variable of the file; repeatable', append)
    .option('--env-file <file>', 'read variables and secrets from this file; repeatable', append)
    .option('--empty-volumes', 'start new services with empty volumes, and leave their former data')
    .option('--compose', 'read a Compose file (default: if it is named [docker-]compose.y[a]ml)')
    .option('--no-compose', 'read a service file, whatever its name')
    .option('-p, --project-name <name>', "Compose's project name")
    .option('--profile <name>', 'enable a profile of the Compose file; repeatable', append);
}

/** The module needs the request schemas, which the other subcommands do not load. */
function importOpenFile() {
  return import('../../services/open-file.ts');
}

function addQueries(service: Command, deps: CommandDeps): void {
  const list = addSubcommand(service, 'ls', 'list services', ['', '--application shop']).option(
    ...applicationOption,
  );
  setAction(deps, list, async (context, { application }: SelectionOptions) => {
    const { services: all } = await send(context, 'service.list', {});
    const services = all.filter((one) => one.application === (application ?? one.application));
    return printResult(context, services, formatServices(services, context.coloured, application));
  });

  const status = addSubcommand(service, 'status', 'show the instances and the latest deployment', [
    'web',
    'web --deployment 3',
  ])
    .argument(...serviceArgument)
    .option('--deployment <number>', 'show the outcome of this deployment instead', parseCount);
  setAction(
    deps,
    status,
    async (context, name: string, { deployment }: { deployment?: number }) => {
      const reply = await send(context, 'service.status', { name, deployment });
      const nowMs = context.connection.ports.clock.wallMs();
      return printResult(context, reply, formatStatus(reply, nowMs, context.coloured));
    },
  );

  const history = addSubcommand(service, 'history', 'list the deployments, newest first', ['web']);
  setAction(deps, history.argument(...serviceArgument), async (context, name: string) => {
    const { deployments } = await send(context, 'service.history', { name });
    return printResult(context, deployments, formatHistory(deployments, context.coloured));
  });

  const logs = addSubcommand(service, 'logs', "print the instances' stdout (│) and stderr (┆)", [
    'web',
    '-f --instance 0 web',
    '--previous web',
  ])
    .argument(...serviceArgument)
    .option('-f, --follow', 'follow the output, across restarts and deployments')
    .addOption(
      new Option(
        '-p, --previous',
        'the last task of each instance that has ended, and why',
      ).conflicts('follow'),
    )
    .option('-i, --instance <index>', 'only the instance with this index', parseNonNegative)
    .option(
      '-n, --tail <count>',
      'start with this many lines of each stream',
      parseNonNegative,
      50,
    );
  setAction(deps, logs, printLogs);
}

function addDeployments(service: Command, deps: CommandDeps): void {
  const scale = addChange(service, 'scale', 'change the number of instances', [
    'web 5',
    'exporter per-agent',
  ]).argument('<count>', 'a number, or per-agent', parseInstanceCount);
  setAction(deps, scale, scaleService);

  const restart = addSubcommand(
    service,
    'restart',
    'replace all instances, or start stopped services',
    ['web', '--application shop'],
  );
  setSelectionAction(deps, restart, restartServices);

  const promote = addChange(service, 'promote', 'continue a deployment after its canaries').option(
    '--if-version <number>',
    'fail unless the canaries have this version',
    parseCount,
  );
  setAction(
    deps,
    promote,
    async (context, name: string, options: FollowOptions & { ifVersion?: number }) => {
      const request = { name, ifVersion: options.ifVersion };
      return followChange(context, await send(context, 'service.promote', request), options);
    },
  );

  const rollback = addSubcommand(service, 'rollback', 'deploy an earlier version', [
    'web',
    'web --to 3',
    '--application shop',
  ])
    .argument('[service]', 'service name')
    .option('--to <number>', 'the version (default: the previous good one)', parseCount)
    .addOption(
      new Option(applicationOption[0], 'undo the last apply of this application').conflicts('to'),
    )
    .option(...detachOption);
  setAction(deps, rollback, rollBack);
}

async function rollBack(
  context: Context,
  name: string | undefined,
  options: SelectionOptions & { to?: number },
): Promise<number> {
  const { application, to: version } = options;
  if (name === undefined && application !== undefined)
    return rollBackApplication(context, application, options);
  if (name === undefined || application !== undefined)
    throw new MesozooError('BAD_ARGUMENT', 'give either the name of a service or --application');
  const request = { name, version, idempotencyKey: randomUUID() };
  return followChange(context, await send(context, 'service.rollback', request), options);
}

function addShutdowns(service: Command, deps: CommandDeps): void {
  const stop = addSubcommand(
    service,
    'stop',
    'stop services, dependents first; keep their history and ports',
    ['web', '--file app.yaml', '--application shop'],
  );
  setSelectionAction(deps, stop, (context, selection, options) =>
    stopServices(context, selection, 'stopping', options),
  );

  const remove = addSubcommand(
    service,
    'rm',
    'stop and remove services, dependents first; keep their volumes',
    ['web', '--file app.yaml', '--application shop --volumes'],
  ).addOption(
    new Option('--volumes', "also delete the application's volumes, with their data").conflicts(
      'detach',
    ),
  );
  setSelectionAction(deps, remove, (context, selection, options) =>
    options.volumes
      ? removeWithVolumes(context, selection)
      : stopServices(context, selection, 'removing', options),
  );
}

/** Lets the command take the names of services, a file or an application. */
function setSelectionAction(
  deps: CommandDeps,
  command: Command,
  run: (context: Context, selection: Selection, options: SelectionOptions) => Promise<number>,
): void {
  command
    .argument('[service...]', 'service names')
    .option('-f, --file <file>', "the services of this file, or of the file's application")
    .option(...applicationOption)
    .option(...detachOption);
  addClusterOptions(addFileOptions(command)).action(
    async (names: string[], options: SelectionOptions) => {
      const selection = await readSelection(names, deps.platform, options);
      await runWithCluster(deps, command, async (context) => {
        if (selection.isFromFile || options.owner !== undefined)
          await requireApplicationOwner(context, selection.application, options);
        return run(context, selection, options);
      });
    },
  );
}

async function readSelection(
  names: string[],
  platform: Platform,
  options: SelectionOptions,
): Promise<Selection> {
  const { file: path, application } = options;
  if ([names[0], path, application].filter((one) => one !== undefined).length !== 1)
    throw new MesozooError(
      'BAD_ARGUMENT',
      'give either the names of services, --file or --application',
    );
  if (path === undefined) return { names, application, isFromFile: false };
  return (await importOpenFile()).selectByFile(path, platform, options);
}

function addChange(service: Command, name: string, description: string, examples = ['web']) {
  return addSubcommand(service, name, description, examples)
    .argument(...serviceArgument)
    .option(...detachOption);
}

async function scaleService(
  context: Context,
  name: string,
  count: InstanceCount,
  options: FollowOptions,
): Promise<number> {
  const reply = await send(context, 'service.scale', { name, count });
  const { number, cause, endedAtMs } = reply.deployment;
  if (cause === 'scale' || endedAtMs !== undefined) return followChange(context, reply, options);
  // Another deployment is in progress, and has taken over the new count. We do not follow it: it
  // may wait for promotion for days, and its outcome is not that of this command.
  const text = `${name}: the count of ${count} is accepted; deployment ${number} is in progress and applies it\n`;
  return printResult(context, reply, text);
}

function parseInstanceCount(text: string): InstanceCount {
  if (text === 'per-agent') return text;
  if (/^\d+$/.test(text) && Number(text) <= limits.instancesPerService) return Number(text);
  throw new InvalidArgumentError(`Expected 0 to ${limits.instancesPerService}, or per-agent.`);
}
