/** The global options, which are accepted before or after the command's name. */
import type { Command } from 'commander';
import { type ResolvedAddress, resolveAddress } from './config/address.ts';

/** For the commands that work on this host's files. */
export const DATA_OPTION = [
  '--data <dir>',
  "this host's data directory (default: .mesozoo, or that of the installation)",
] as const;

export function addClusterOptions(command: Command): Command {
  return command
    .option(
      '--nats <url>',
      'comma-separated NATS servers (MESOZOO_NATS; default: nats://127.0.0.1:4222)',
    )
    .option('--cluster <name>', 'cluster name, the subject prefix (MESOZOO_CLUSTER; default: mz)')
    .option('--context <context>', 'context from the configuration file (MESOZOO_CONTEXT)')
    .option('--config <file>', 'configuration file (MESOZOO_CONFIG)')
    .option('--json', 'print JSON instead of text');
}

/** Precedence: the command, its parent commands, the environment, the configuration file. */
export function resolveClusterOptions(
  command: Command,
  env: Readonly<Record<string, string | undefined>>,
): Promise<ResolvedAddress> {
  const text = (name: string) => getOption(command, name) as string | undefined;
  return resolveAddress(
    {
      nats: text('nats'),
      cluster: text('cluster'),
      context: text('context'),
      config: text('config'),
    },
    env,
  );
}

/**
 * Returns the value of an option from the command or, failing that, from the nearest parent
 * command.
 */
export function getOption(command: Command, name: string): unknown {
  for (let each: Command | null = command; each !== null; each = each.parent) {
    const value = each.opts()[name] as unknown;
    if (value !== undefined) return value;
  }
  return undefined;
}
