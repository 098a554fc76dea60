/** `mesozoo join`: adds this host to a cluster, using a join token. */

import type { Command } from 'commander';
import type { z } from 'zod';
import { hostAddress, hostName } from '#protocol/cluster/host-api.ts';
import { parseJoinToken } from '#protocol/cluster/join-token.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { parseUpOptions, resolveDataDirectory } from '#supervisor/config/options.ts';
import { isAlive } from '#supervisor/core/process-identity.ts';
import { enroll } from '#supervisor/hosts/join/enroll.ts';
import { resolveConfigPath } from '../../core/config/config-file.ts';
import { clientContexts } from '../../up/client-contexts.ts';
import { addHostOptions, createStdoutTerminal, runUp } from '../../up/commands.ts';
import { assertDefaultClusterName } from '../../up/external-nats.ts';

export function addJoin(program: Command): void {
  const join = program
    .command('join')
    .description('add this host to a cluster with a join token, and start it')
    .argument('[token]', 'join token from "mesozoo host invite" (MESOZOO_INVITATION)')
    .option('--data <dir>', 'data directory (default: .mesozoo)')
    .option('--name <name>', 'name of this host in the cluster (default: the hostname)')
    .option(
      '--address <address>',
      'address at which other hosts reach this one (default: the local address of the route to the cluster)',
    );
  addHostOptions(join)
    .option('--foreground', 'stay in the foreground, like "mesozoo up"')
    .option('--no-start', 'only join; start later with "mesozoo up"')
    .addHelpText(
      'after',
      `
Afterwards, "mesozoo down" and "mesozoo up" stop and start this host, and "mesozoo leave" removes it from the cluster.

Examples:
  mesozoo join mz1.SECRET.KEY@10.0.0.1:4224
  mesozoo join mz1.SECRET.KEY@10.0.0.1:4224 --name gpu-1 --data /srv/mesozoo`,
    )
    .action(joinCluster);
}

async function joinCluster(
  text: string | undefined,
  options: Record<string, unknown>,
  command: Command,
): Promise<void> {
  assertDefaultClusterName(command.optsWithGlobals().cluster);
  const token = parseJoinToken(text ?? process.env.MESOZOO_INVITATION ?? '');
  // Child processes must not inherit the token.
  delete process.env.MESOZOO_INVITATION;
  const { name, address, foreground, start, data: _, link, atBoot, ...kept } = options;
  const data = resolveDataDirectory(options);
  const terminal = createStdoutTerminal();
  const enrollment = await enroll(data, token, {
    name: validateOption('--name', hostName, name),
    address: validateOption('--address', hostAddress, address),
    portOffset: parseUpOptions(kept).portOffset,
    upOptions: kept,
    contexts: clientContexts,
    configFile: resolveConfigPath(undefined, process.env)?.path,
  });
  terminal.success('joined', `the cluster at ${token.host}, as ${enrollment.name}`);
  const { supervisor } = data.readProcesses();
  if (!start || (!atBoot && supervisor !== undefined && isAlive(supervisor))) return;
  const args = ['up', '--data', data.path, '--detach', ...(link ? [] : ['--no-link'])];
  await runUp({ data: data.path, link, atBoot, detach: !foreground }, args);
}

function validateOption(
  option: string,
  schema: z.ZodType<string>,
  value: unknown,
): string | undefined {
  const result = schema.optional().safeParse(value);
  if (result.success) return result.data;
  throw new MesozooError('BAD_ARGUMENT', `${option}: ${result.error.issues[0]?.message}`);
}
