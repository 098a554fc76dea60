/** `mesozoo join`: this machine becomes one of a cluster that has invited it. */
import type { Command } from 'commander';
import type { z } from 'zod';
import { readToken } from '../../../protocol/cluster/invitation.ts';
import { machineAddress, machineName } from '../../../protocol/cluster/machine-api.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { isAlive } from '../../../supervisor/children/process-identity.ts';
import { dataDirectoryOf, readUpOptions } from '../../../supervisor/config/options.ts';
import { enrol } from '../../../supervisor/hosts/join/joining.ts';
import { configPath } from '../../core/config/config-file.ts';
import { addMachineOptions, plainTerminal, runUp } from '../../up/commands.ts';

export function addJoin(program: Command): void {
  const join = program
    .command('join')
    .description('make this machine one of the cluster that has invited it, and start it')
    .argument('[token]', 'from "mesozoo invite" (MESOZOO_INVITATION)')
    .option('--data <dir>', 'where everything lies (default: .mesozoo)')
    .option('--name <name>', "in the cluster (default: the host's)")
    .option(
      '--address <address>',
      'by which the others reach it (default: that towards the cluster)',
    );
  addMachineOptions(join)
    .option('--foreground', 'stay, as "mesozoo up" does')
    .option('--no-start', 'only join; "mesozoo up" starts it')
    .addHelpText(
      'after',
      `
From then on "mesozoo down" and "mesozoo up" stop and start this machine, and "mesozoo leave" takes it out.

Examples:
  mesozoo join mz1.SECRET.KEY@10.0.0.1:4224
  mesozoo join mz1.SECRET.KEY@10.0.0.1:4224 --name gpu-1 --data /srv/mesozoo`,
    )
    .action(run);
}

async function run(text: string | undefined, given: Record<string, unknown>): Promise<void> {
  const token = readToken(text ?? process.env.MESOZOO_INVITATION ?? '');
  // No part of the cluster is to inherit it.
  delete process.env.MESOZOO_INVITATION;
  const { name, address, foreground, start, data: _, link, atBoot, ...kept } = given;
  const data = dataDirectoryOf(given);
  const terminal = plainTerminal();
  const enrolment = await enrol(data, token, {
    name: checked('--name', machineName, name),
    address: checked('--address', machineAddress, address),
    portOffset: readUpOptions(kept).portOffset,
    kept,
    configFile: configPath(undefined, process.env)?.path,
  });
  terminal.done('joined', `the cluster at ${token.host}, as ${enrolment.name}`);
  const { supervisor } = data.processes();
  if (!start || (!atBoot && supervisor !== undefined && isAlive(supervisor))) return;
  const args = ['up', '--data', data.path, '--detach', ...(link ? [] : ['--no-link'])];
  await runUp({ data: data.path, link, atBoot, detach: !foreground }, args);
}

function checked(option: string, schema: z.ZodType<string>, value: unknown): string | undefined {
  const result = schema.optional().safeParse(value);
  if (result.success) return result.data;
  throw new MesozooError('BAD_ARGUMENT', `${option}: ${result.error.issues[0]?.message}`);
}
