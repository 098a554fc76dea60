/** `mesozoo slurm COMMAND`, which the scripts in cli/slurm/bin/ call. See docs/integrations/slurm.md. */

import type { Command } from 'commander';
import { MesozooError } from '#protocol/core/errors.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { LOGIN_VARIABLES } from '#runtime/nats/login/address.ts';
import { version } from '#runtime/process/version.ts';
import { abbreviateTaskIds } from '../core/abbreviate.ts';
import { exitCodes, formatError } from '../core/exit-codes.ts';
import { addClusterOptions, getOption } from '../core/options.ts';
import { type CommandDeps, connectCommand } from '../core/run-command.ts';
import {
  commandsDirectory,
  JobLookupError,
  requireOwnCluster,
  SLURM_VERSION,
  type SlurmCommand,
  type SlurmContext,
} from '../slurm/command.ts';
import { formatHelp, Options, readOptions } from '../slurm/getopt.ts';

const commands: Readonly<Record<string, () => Promise<SlurmCommand>>> = {
  sbatch: async () => (await import('../slurm/commands/sbatch.ts')).sbatch,
  srun: async () => (await import('../slurm/commands/srun.ts')).srun,
  salloc: async () => (await import('../slurm/commands/salloc.ts')).salloc,
  sstat: async () => (await import('../slurm/commands/sstat.ts')).sstat,
  squeue: async () => (await import('../slurm/commands/squeue.ts')).squeue,
  sacct: async () => (await import('../slurm/commands/sacct.ts')).sacct,
  scancel: async () => (await import('../slurm/commands/scancel.ts')).scancel,
  scontrol: async () => (await import('../slurm/commands/scontrol.ts')).scontrol,
  sinfo: async () => (await import('../slurm/commands/sinfo.ts')).sinfo,
  sacctmgr: async () => (await import('../slurm/commands/accounts.ts')).sacctmgr,
  sshare: async () => (await import('../slurm/commands/shares.ts')).sshare,
  sprio: async () => (await import('../slurm/commands/shares.ts')).sprio,
};

export function addSlurm(program: Command, deps: CommandDeps): void {
  const names = Object.keys(commands).join(', ');
  const command = program
    .command('slurm')
    .description('run Slurm commands such as sbatch, srun and squeue')
    .argument('<command>', `${names}; or path, to print the directory that contains them`)
    .argument('[arguments...]', 'the same arguments as in Slurm')
    .passThroughOptions()
    .addHelpText(
      'after',
      `
Examples:
  mesozoo slurm sbatch --wrap hostname
  mesozoo slurm squeue --help
  export PATH="$(mesozoo slurm path):$PATH"`,
    );
  addClusterOptions(command).action(async (name: string, words: string[]) => {
    if (name === 'path') deps.platform.stdout.write(`${commandsDirectory}\n`);
    else if (Object.hasOwn(commands, name))
      deps.setExitCode(await runSlurmCommand(deps, command, name, words));
    else command.error(`error: unknown Slurm command ${name}; supported: ${names}`);
  });
}

/** As in Slurm, every error exits with 1. */
async function runSlurmCommand(
  { platform }: CommandDeps,
  command: Command,
  name: string,
  words: readonly string[],
): Promise<number> {
  const report = (text: string) => platform.stderr.write(`${name}: ${text}\n`);
  let connecting: Promise<Connection> | undefined;
  const call: SlurmContext = {
    platform,
    commandLine: [name, ...words],
    clusterVariables: getClusterVariables(command, platform.env),
    connect: (options) =>
      (connecting ??= connectCommand(platform, command, name, options).catch((error) => {
        // srun repeats `connect` during an outage, and must not get this failure again.
        connecting = undefined;
        throw error;
      })),
    print(lines) {
      platform.stdout.write(lines.map((line) => `${line}\n`).join(''));
    },
    report,
  };
  try {
    const slurmCommand = await commands[name]!();
    const { options, operands } = readOptions(words, slurmCommand);
    const timeFormat = platform.env.SLURM_TIME_FORMAT;
    if (timeFormat && !/^(standard|relative)$|%/.test(timeFormat))
      report(`error: invalid SLURM_TIME_FORMAT = '${timeFormat}'`);
    if (options.has('help') || options.has('usage')) call.print(formatHelp(slurmCommand));
    else if (options.has('version')) call.print([`slurm ${SLURM_VERSION} (mesozoo ${version})`]);
    else {
      // A step inherits the variable from its job, and may have no login with which to check it.
      const value = (name !== 'srun' && platform.env.SLURM_CLUSTERS) || '';
      await requireOwnCluster(call, new Options([{ name: 'clusters', value }, ...options.all]));
      return (await slurmCommand.run(call, options, operands)) ?? exitCodes.ok;
    }
    return exitCodes.ok;
  } catch (error) {
    const connection = await connecting?.catch(() => undefined);
    // There is no text for an error that commander has already printed.
    const text = formatError(error) ?? '';
    const reason = connection ? await abbreviateTaskIds(connection, text) : text;
    const denial = describeDenial(name, error);
    if (error instanceof JobLookupError) platform.stderr.write(`${reason}\n`);
    else report(`error: ${denial}${denial ? reason.replace(/^permission denied: /, '') : reason}`);
    return exitCodes.failed;
  } finally {
    // A failed connection has already been reported above.
    await (await connecting?.catch(() => undefined))?.close();
  }
}

const submissionFailures: Readonly<Record<string, string>> = {
  sbatch: 'Batch job submission failed: ',
  srun: 'Unable to allocate resources: ',
  salloc: 'Job submit/allocate failed: ',
};

/** Slurm's wording for a refused partition, priority or release, which goes before our reason. */
function describeDenial(name: string, error: unknown): string {
  if (!(error instanceof MesozooError) || error.code !== 'NOT_ALLOWED') return '';
  if (error.field === 'queue')
    return `${submissionFailures[name] ?? ''}Invalid partition name specified: `;
  if (name === 'scontrol') return 'Access/permission denied: ';
  return error.field === 'priority' ? 'Invalid --nice value: ' : '';
}

function getClusterVariables(
  command: Command,
  env: SlurmContext['platform']['env'],
): Record<string, string> {
  const variables: Record<string, string> = {};
  for (const option of ['nats', 'cluster', 'context', 'config']) {
    const name = `MESOZOO_${option.toUpperCase()}`;
    const value = (getOption(command, option) as string | undefined) ?? env[name];
    if (value !== undefined) variables[name] = value;
  }
  for (const name of LOGIN_VARIABLES) if (env[name]) variables[name] = env[name];
  // Otherwise MESOZOO_NATS would take precedence over MESOZOO_CONTEXT inside the job.
  if (getOption(command, 'context') !== undefined) variables.MESOZOO_NATS = '';
  return variables;
}
