/**
 * The table of commands. Each is a file in `commands/`; `up` and `down` are in `up/`. A file is loaded when its command
 * is run: all of them, with the schemas that they need, take longer than most requests.
 */
import { Command } from 'commander';
import { version } from '../runtime/process/version.ts';
import type { Surroundings } from './core/context.ts';
import { exitCodeOfError, exitCodes, exitCodesHelp, messageOf } from './core/exit-codes.ts';
import { addClusterOptions } from './core/options.ts';
import type { CommandDeps } from './core/run-command.ts';

type AddCommand = (program: Command, deps: CommandDeps) => void;
/** By the command's name, in the order of the help. */
export type CommandTable = Readonly<Record<string, () => Promise<AddCommand>>>;

const ownCommands: CommandTable = {
  submit: async () => (await import('./commands/tasks/submit.ts')).addSubmit,
  ps: async () => (await import('./commands/tasks/ps.ts')).addPs,
  logs: async () => (await import('./commands/tasks/logs.ts')).addLogs,
  ls: async () => (await import('./commands/running/cp.ts')).addLs,
  cp: async () => (await import('./commands/running/cp.ts')).addCp,
  attach: async () => (await import('./commands/running/attach.ts')).addAttach,
  exec: async () => (await import('./commands/running/exec.ts')).addExec,
  stats: async () => (await import('./commands/running/stats.ts')).addStats,
  forward: async () => (await import('./commands/running/forward.ts')).addForward,
  kill: async () => (await import('./commands/tasks/kill.ts')).addKill,
  hold: async () => (await import('./commands/tasks/kill.ts')).addHold,
  release: async () => (await import('./commands/tasks/kill.ts')).addRelease,
  change: async () => (await import('./commands/tasks/change.ts')).addChange,
  retry: async () => (await import('./commands/tasks/retry.ts')).addRetry,
  wait: async () => (await import('./commands/tasks/wait.ts')).addWait,
  cron: async () => (await import('./commands/tasks/cron.ts')).addCron,
  explain: async () => (await import('./commands/tasks/explain.ts')).addExplain,
  events: async () => (await import('./commands/cluster/events.ts')).addEvents,
  status: async () => (await import('./commands/cluster/status.ts')).addStatus,
  usage: async () => (await import('./commands/tasks/usage.ts')).addUsage,
  history: async () => (await import('./commands/tasks/history.ts')).addHistory,
  metrics: async () => (await import('./commands/cluster/metrics.ts')).addMetrics,
  top: async () => (await import('./commands/cluster/top.ts')).addTop,
  page: async () => (await import('./commands/cluster/page.ts')).addPage,
  inspect: async () => (await import('./commands/cluster/inspect.ts')).addInspect,
  'log-level': async () => (await import('./commands/cluster/log-level.ts')).addLogLevel,
  agent: async () => (await import('./commands/cluster/agent.ts')).addAgent,
  volume: async () => (await import('./commands/admin/volume.ts')).addVolume,
  coord: async () => (await import('./commands/cluster/coord.ts')).addCoord,
  invite: async () => (await import('./commands/cluster/machines.ts')).addInvite,
  machines: async () => (await import('./commands/cluster/machines.ts')).addMachines,
  role: async () => (await import('./commands/admin/role.ts')).addRole,
  policy: async () => (await import('./commands/admin/policy.ts')).addPolicy,
  whoami: async () => (await import('./commands/admin/whoami.ts')).addWhoami,
  user: async () => (await import('./commands/admin/user.ts')).addUser,
  grant: async () => (await import('./commands/admin/grant.ts')).addGrant,
  revoke: async () => (await import('./commands/admin/grant.ts')).addRevoke,
  audit: async () => (await import('./commands/admin/audit.ts')).addAudit,
  zk: async () => (await import('./commands/zk/zk.ts')).addZk,
  slurm: async () => (await import('./slurm/slurm.ts')).addSlurm,
  context: async () => (await import('./commands/context.ts')).addContext,
  completion: async () => (await import('./commands/completion.ts')).addCompletion,
};

/** Runs one command line (without `node` and the file) and resolves with its exit code. */
export async function runCommandLine(
  args: readonly string[],
  surroundings: Surroundings,
  more: CommandTable = {},
): Promise<number> {
  let exitCode: number = exitCodes.ok;
  const deps: CommandDeps = {
    surroundings,
    ended: (code) => {
      exitCode = code;
    },
  };
  try {
    const program = await createProgram(deps, more, args);
    await program.parseAsync([...args], { from: 'user' });
    return exitCode;
  } catch (error) {
    const message = messageOf(error);
    if (message !== undefined) surroundings.stderr.write(`mesozoo: ${message}\n`);
    return exitCodeOfError(error);
  }
}

/** With the one command that `args` ask for; with all where that is not clear, or where names are to be told. */
export async function createProgram(
  deps: CommandDeps,
  more: CommandTable,
  args: readonly string[] = [],
): Promise<Command> {
  const { stdout, stderr } = deps.surroundings;
  const program = new Command('mesozoo')
    .description('One cluster kernel: a coordination service and a scheduler over NATS.')
    .version(version, '-V, --version')
    .exitOverride()
    .configureOutput({
      writeOut: (text) => stdout.write(text),
      writeErr: (text) => stderr.write(text),
    })
    .enablePositionalOptions()
    .showHelpAfterError('(add --help for what there is)')
    .addHelpText(
      'after',
      `
Examples:
  mesozoo up                          start a cluster here (npm start does this)
  mesozoo submit -- echo hi           run a command on some agent, and wait for it
  mesozoo ps                          what waits and runs
  mesozoo status                      masters, coords, agents, metrics
  mesozoo top                         the same, live, with queues and tasks
  mesozoo metrics --roles hour        how full it was, and how tasks fared, by role
  mesozoo inspect                     watch the statecharts move
  mesozoo agent drain agent-2         nothing new for an agent
  mesozoo coord add                   one more coord, while everything runs
  mesozoo invite                      a line that brings in another machine
  mesozoo role set batch --maximum 50%  a bound for a queue
  mesozoo zk ls /                     look into the tree
${exitCodesHelp}`,
    );
  addClusterOptions(program);
  const table: CommandTable = { ...more, ...ownCommands };
  const asked = commandIn(args, program);
  const names = asked !== undefined && Object.hasOwn(table, asked) ? [asked] : Object.keys(table);
  for (const add of await Promise.all(names.map((name) => table[name]!()))) add(program, deps);
  return program;
}

/** The first word that is no option of the program, nor the value of one; undefined behind an option that it has not. */
function commandIn(args: readonly string[], program: Command): string | undefined {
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
