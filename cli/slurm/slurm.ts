/** `mesozoo slurm COMMAND`, which the links in bin/ stand for: docs/guides/slurm.md. */
import type { Command } from 'commander';
import type { Connection } from '../../runtime/nats/client-connection.ts';
import { version } from '../../runtime/process/version.ts';
import { exitCodes, messageOf } from '../core/exit-codes.ts';
import { addClusterOptions, clusterOptionsOf, given } from '../core/options.ts';
import type { CommandDeps } from '../core/run-command.ts';
import { type Call, commandsDirectory, SLURM_VERSION, type SlurmCommand } from './call.ts';
import { helpOf, readOptions } from './getopt.ts';

const commands: Readonly<Record<string, () => Promise<SlurmCommand>>> = {
  sbatch: async () => (await import('./commands/sbatch.ts')).sbatch,
  srun: async () => (await import('./commands/srun.ts')).srun,
  squeue: async () => (await import('./commands/squeue.ts')).squeue,
  sacct: async () => (await import('./commands/sacct.ts')).sacct,
  scancel: async () => (await import('./commands/scancel.ts')).scancel,
  scontrol: async () => (await import('./commands/scontrol.ts')).scontrol,
  sinfo: async () => (await import('./commands/sinfo.ts')).sinfo,
  sacctmgr: async () => (await import('./commands/accounts.ts')).sacctmgr,
  sshare: async () => (await import('./commands/accounts.ts')).sshare,
};

export function addSlurm(program: Command, deps: CommandDeps): void {
  const names = Object.keys(commands).join(', ');
  const command = program
    .command('slurm')
    .description("Slurm's commands, for scripts and tools that were made for it")
    .argument('<command>', `${names}; or path, the directory that has them`)
    .argument('[arguments...]', 'as Slurm takes them')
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
    if (name === 'path') deps.surroundings.stdout.write(`${commandsDirectory}\n`);
    else if (Object.hasOwn(commands, name)) deps.ended(await run(deps, command, name, words));
    else command.error(`error: there is no ${name}; there are ${names}`);
  });
}

/** As in Slurm, whatever goes wrong ends with 1. */
async function run(
  { surroundings }: CommandDeps,
  command: Command,
  name: string,
  words: readonly string[],
): Promise<number> {
  const note = (text: string) => surroundings.stderr.write(`${name}: ${text}\n`);
  const connect = async () => {
    const { address } = await clusterOptionsOf(command, surroundings.env);
    return surroundings.connect(address);
  };
  let connecting: Promise<Connection> | undefined;
  const call: Call = {
    surroundings,
    clusterVariables: clusterVariablesOf(command, surroundings.env),
    connect: () => (connecting ??= connect()),
    print: (lines) => surroundings.stdout.write(lines.map((line) => `${line}\n`).join('')),
    note,
  };
  try {
    const slurmCommand = await commands[name]!();
    const { options, operands } = readOptions(words, slurmCommand);
    if (options.has('help') || options.has('usage')) call.print(helpOf(slurmCommand));
    else if (options.has('version')) call.print([`slurm ${SLURM_VERSION} (mesozoo ${version})`]);
    else return (await slurmCommand.run(call, options, operands)) ?? exitCodes.ok;
    return exitCodes.ok;
  } catch (error) {
    note(`error: ${messageOf(error)}`);
    return exitCodes.failed;
  } finally {
    // One that failed has been told of above.
    await (await connecting?.catch(() => undefined))?.close();
  }
}

function clusterVariablesOf(
  command: Command,
  env: Call['surroundings']['env'],
): Record<string, string> {
  const variables: Record<string, string> = {};
  for (const option of ['nats', 'cluster', 'context', 'config']) {
    const name = `MESOZOO_${option.toUpperCase()}`;
    const value = (given(command, option) as string | undefined) ?? env[name];
    if (value !== undefined) variables[name] = value;
  }
  if (env.MESOZOO_CA) variables.MESOZOO_CA = env.MESOZOO_CA;
  // Among variables the address would win over the context.
  if (given(command, 'context') !== undefined) variables.MESOZOO_NATS = '';
  return variables;
}
