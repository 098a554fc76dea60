/**
 * The command table. A command's module is loaded only when that command runs, because loading all
 * modules and their schemas takes longer than most requests.
 */
import { Command } from 'commander';
import { version } from '#runtime/process/version.ts';
import { guardOutputs, type Platform } from './core/context.ts';
import { errorToExitCode, exitCodes, exitCodesHelp, formatError } from './core/exit-codes.ts';
import { addOptionChecks } from './core/option-checks.ts';
import { addClusterOptions } from './core/options.ts';
import type { CommandDeps } from './core/run-command.ts';

type AddCommand = (program: Command, deps: CommandDeps) => void;
/** Loaders by command name, in the order of the help text. */
export type CommandTable = Readonly<Record<string, () => Promise<AddCommand>>>;

/** Commands by their heading in `mesozoo --help`. */
const commandGroups: Readonly<Record<string, CommandTable>> = {
  'Run tasks:': {
    submit: async () => (await import('./commands/tasks/submit.ts')).addSubmit,
    call: async () => (await import('./commands/tasks/call.ts')).addCall,
    cron: async () => (await import('./commands/tasks/cron.ts')).addCron,
    workflow: async () => (await import('./commands/workflows/workflow.ts')).addWorkflow,
    slurm: async () => (await import('./commands/slurm.ts')).addSlurm,
    spark: async () => (await import('./commands/spark.ts')).addSpark,
  },
  'Run services:': {
    service: async () => (await import('./commands/services/service.ts')).addService,
    config: async () => (await import('./commands/services/config.ts')).addConfig,
    secret: async () => (await import('./commands/services/secret.ts')).addSecret,
  },
  'Watch tasks:': {
    ps: async () => (await import('./commands/tasks/ps.ts')).addPs,
    logs: async () => (await import('./commands/tasks/logs.ts')).addLogs,
    wait: async () => (await import('./commands/tasks/wait.ts')).addWait,
    explain: async () => (await import('./commands/tasks/explain.ts')).addExplain,
    stats: async () => (await import('./commands/running/stats.ts')).addStats,
    events: async () => (await import('./commands/cluster/events.ts')).addEvents,
  },
  'Control tasks:': {
    kill: async () => (await import('./commands/tasks/kill.ts')).addKill,
    hold: async () => (await import('./commands/tasks/kill.ts')).addHold,
    release: async () => (await import('./commands/tasks/kill.ts')).addRelease,
    change: async () => (await import('./commands/tasks/change.ts')).addChange,
    requeue: async () => (await import('./commands/tasks/requeue.ts')).addRequeue,
    retry: async () => (await import('./commands/tasks/retry.ts')).addRetry,
  },
  'Access a task:': {
    attach: async () => (await import('./commands/running/attach.ts')).addAttach,
    exec: async () => (await import('./commands/running/exec.ts')).addExec,
    forward: async () => (await import('./commands/running/forward.ts')).addForward,
    ls: async () => (await import('./commands/running/cp.ts')).addLs,
    cp: async () => (await import('./commands/running/cp.ts')).addCp,
  },
  'Monitor the cluster:': {
    status: async () => (await import('./commands/cluster/status.ts')).addStatus,
    top: async () => (await import('./commands/cluster/top.ts')).addTop,
    ui: async () => (await import('./commands/cluster/ui.ts')).addUi,
    metrics: async () => (await import('./commands/cluster/metrics.ts')).addMetrics,
    usage: async () => (await import('./commands/tasks/usage.ts')).addUsage,
    inspect: async () => (await import('./commands/cluster/inspect.ts')).addInspect,
    'log-level': async () => (await import('./commands/cluster/log-level.ts')).addLogLevel,
  },
  'Manage the cluster:': {
    agent: async () => (await import('./commands/cluster/agent.ts')).addAgent,
    coord: async () => (await import('./commands/cluster/coord.ts')).addCoord,
    host: async () => (await import('./commands/cluster/host.ts')).addHost,
    role: async () => (await import('./commands/admin/role.ts')).addRole,
    policy: async () => (await import('./commands/admin/policy.ts')).addPolicy,
    volume: async () => (await import('./commands/admin/volume.ts')).addVolume,
    zk: async () => (await import('./commands/zk/zk.ts')).addZk,
  },
  'Operate the cluster:': {
    doctor: async () => (await import('./commands/operations/doctor.ts')).addDoctor,
    debug: async () => (await import('./commands/operations/debug.ts')).addDebug,
    backup: async () => (await import('./commands/operations/backup.ts')).addBackup,
    recover: async () => (await import('./commands/operations/recover.ts')).addRecover,
    upgrade: async () => (await import('./commands/operations/upgrade.ts')).addUpgrade,
    rotate: async () => (await import('./commands/operations/rotate.ts')).addRotate,
  },
  'Users and permissions:': {
    whoami: async () => (await import('./commands/admin/whoami.ts')).addWhoami,
    user: async () => (await import('./commands/admin/user.ts')).addUser,
    grant: async () => (await import('./commands/admin/grant.ts')).addGrant,
    revoke: async () => (await import('./commands/admin/grant.ts')).addRevoke,
    audit: async () => (await import('./commands/admin/audit.ts')).addAudit,
  },
  'Command-line setup:': {
    context: async () => (await import('./commands/context.ts')).addContext,
    completion: async () => (await import('./commands/completion.ts')).addCompletion,
  },
};

/** Runs one command line (without `node` and the script path) and resolves with its exit code. */
export async function runCommandLine(
  args: readonly string[],
  unguarded: Platform,
  extraCommands: CommandTable = {},
): Promise<number> {
  const platform = guardOutputs(unguarded);
  let exitCode: number = exitCodes.ok;
  const deps: CommandDeps = {
    platform,
    setExitCode: (code) => {
      exitCode = code;
    },
  };
  try {
    const program = await createProgram(deps, extraCommands, args);
    program.hook('preAction', (_, command) => selectRelease(command, args));
    const words =
      args[0] === 'up'
        ? (await import('#supervisor/start/earlier-release.ts')).readUpArguments(args)
        : args;
    // The options that an earlier release has saved in a unit must still start it.
    if (words === args) addOptionChecks(program);
    await program.parseAsync([...words], { from: 'user' });
    return exitCode;
  } catch (error) {
    const message = formatError(error);
    if (message !== undefined) platform.stderr.write(`mesozoo: ${maskSecrets(message, args)}\n`);
    return errorToExitCode(error);
  }
}

/** Errors quote a misplaced argument or a mistyped option, which may contain a login. */
function maskSecrets(message: string, args: readonly string[]): string {
  let masked = message.replace(/(?<=unknown option '[^'=]*=).*'/s, "***'");
  for (const login of args.flatMap((word) => word.match(/:\/\/.*@/s) ?? []))
    for (const quoted of [login, JSON.stringify(login).slice(1, -1)])
      masked = masked.replaceAll(quoted, '://***@');
  return masked;
}

/** After an upgrade, a command that works on a data directory runs in that directory's release. */
async function selectRelease(command: Command, args: readonly string[]): Promise<void> {
  // `join` must run in the release of the cluster that it joins.
  if (command.name() === 'join' || !command.options.some(({ long }) => long === '--data')) return;
  const { resolveDataDirectory } = await import('#supervisor/config/options.ts');
  const { switchToCurrentRelease } = await import('#supervisor/upgrade/handover.ts');
  const data = resolveDataDirectory(command.opts());
  // The other release may have another default data directory, so we name ours. After a `--`, an
  // appended option would be taken for an argument.
  const location = command.opts().data || args.includes('--') ? [] : ['--data', data.path];
  switchToCurrentRelease(data, [...args, ...location]);
}

/**
 * Builds the program with only the command that `args` name, or with all commands if they name none
 * (help, typos). `--version` needs none.
 */
export async function createProgram(
  deps: CommandDeps,
  extraCommands: CommandTable,
  args: readonly string[] = [],
): Promise<Command> {
  const { stdout, stderr } = deps.platform;
  const program = new Command('mesozoo')
    .description('Runs commands, functions, workflows and services on your own hosts.')
    .version(version, '-V, --version')
    .exitOverride()
    .configureOutput({
      writeOut: (text) => stdout.write(text),
      writeErr: (text) => stderr.write(text),
      outputError: (text, write) => write(maskSecrets(text, args)),
    })
    .enablePositionalOptions()
    .showHelpAfterError('(add --help for usage)')
    .addHelpText(
      'before',
      `For a first day:
  mesozoo up                          start a cluster on this host
  mesozoo submit -- echo hi           run a command and wait for it
  mesozoo service apply worker.yaml   deploy a service, or a worker for your functions
  mesozoo call greet '"world"'        call a function
  mesozoo ps                          list waiting and running tasks
  mesozoo logs 12                     print the output of task 12
  mesozoo status                      show the cluster's health
  mesozoo host invite                 print the command that adds another host
`,
    )
    .addHelpText('after', exitCodesHelp);
  addClusterOptions(program);
  if (args[0] === '--version' || args[0] === '-V') return program;
  const commands = Object.entries({ 'Start and stop:': extraCommands, ...commandGroups }).flatMap(
    ([heading, table]) => Object.entries(table).map(([name, load]) => ({ heading, name, load })),
  );
  const requestedName = findCommandName(args, program);
  const requested = commands.filter(({ name }) => name === requestedName);
  const loading = (requested.length > 0 ? requested : commands).map(async ({ heading, load }) => ({
    heading,
    add: await load(),
  }));
  for (const { heading, add } of await Promise.all(loading))
    add(program.commandsGroup(heading), deps);
  // Set last, so that subcommands do not inherit these settings. `help` joins the last group.
  return program
    .helpCommand('help [command]', 'show the help of a command')
    .configureHelp({ subcommandTerm: (command) => command.name() });
}

/**
 * Returns the first word that is neither a global option nor its value; undefined after an unknown
 * option.
 */
function findCommandName(args: readonly string[], program: Command): string | undefined {
  for (let index = 0; index < args.length; index += 1) {
    const word = args[index]!;
    if (!word.startsWith('-')) return word;
    const [flag] = word.split('=');
    const option = program.options.find(({ long, short }) => flag === long || flag === short);
    if (option === undefined) return undefined;
    if (option.required && !word.includes('=')) index += 1;
  }
  return undefined;
}
