/** `mesozoo join`: adds this host to a cluster, using a join token. */

import { hostname } from 'node:os';
import { isDeepStrictEqual } from 'node:util';
import type { Command } from 'commander';
import type { z } from 'zod';
import { hostName } from '#protocol/cluster/host-api.ts';
import { parseJoinToken } from '#protocol/cluster/join-token.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { isRunning } from '#supervisor/children/orphans.ts';
import { assertDefaultOnDisk } from '#supervisor/config/memory-disks.ts';
import { parseUpOptions, resolveDataDirectory } from '#supervisor/config/options.ts';
import { changeSettings, readSettings, writeSettingsFile } from '#supervisor/config/settings.ts';
import { chooseJoinData } from '#supervisor/core/default-data.ts';
import { enroll } from '#supervisor/hosts/join/enroll.ts';
import { deriveHostName } from '#supervisor/hosts/model/enrollment.ts';
import { planHost } from '#supervisor/start/plan.ts';
import { resolveConfigPath } from '../../core/config/config-file.ts';
import { DATA_OPTION } from '../../core/options.ts';
import { clientContexts } from '../../up/client-contexts.ts';
import { addHostOptions, createStdoutTerminal, runUp } from '../../up/commands.ts';
import { assertDefaultClusterName } from '../../up/external-nats.ts';
import { assertUsableFiles } from '../../up/settings.ts';

export function addJoin(program: Command): void {
  const join = program
    .command('join')
    .description('add this host to a cluster with a join token, and start it')
    .argument('[token]', 'join token from "mesozoo host invite" (MESOZOO_INVITATION)')
    .option(...DATA_OPTION)
    .option('--name <name>', 'name of this host in the cluster (default: the hostname)');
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
  const { name, foreground, start, ...upOptions } = options;
  const data = resolveDataDirectory(options, chooseJoinData);
  assertDefaultOnDisk(data, options.data);
  // These are the settings of a first host, which this one may have been before it left.
  const saved = changeSettings(readSettings(data), { unset: 'masters,agents,nats,anonymous' });
  const settings = changeSettings(saved, upOptions);
  const parsed = parseUpOptions(settings);
  assertUsableFiles(parsed, saved);
  const terminal = createStdoutTerminal();
  const enrollment = await enroll(data, token, {
    name: validateOption('--name', hostName, name),
    address: parsed.address,
    portOffset: parsed.portOffset,
    settings,
    saved,
    contexts: clientContexts,
    progress: (step) => terminal.progress(`${step} …`),
    configFile: resolveConfigPath(undefined, process.env)?.path,
  });
  terminal.success('joined', `the cluster at ${token.host}, as ${enrollment.name}`);
  const wanted = name ?? deriveHostName(hostname());
  if (enrollment.name !== wanted)
    terminal.line(
      `The cluster already has a host ${wanted}, so all commands call this one ${enrollment.name}. If it replaces that host, run "mesozoo leave ${wanted} --now": jobs that ask for ${wanted} then run here.`,
    );
  // A repeated join has saved nothing, and changes the settings as `up` does.
  const isUnchanged = isDeepStrictEqual(settings, saved);
  if (isRunning(data) && isUnchanged && !options.atBoot) return;
  if (start) return runUp({ ...upOptions, data: data.path, detach: !foreground });
  // Refuses a change that other hosts depend on.
  planHost(data, settings, { rawOptions: upOptions, env: process.env });
  writeSettingsFile(data, settings);
  if (!isUnchanged) terminal.success('settings', 'saved for the next start');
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
