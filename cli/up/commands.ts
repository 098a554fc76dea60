/** Defines the commands `mesozoo up` and `mesozoo down`. */

import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import type { Command } from 'commander';
import { MesozooError } from '#protocol/core/errors.ts';
import { closeInheritedDescriptors } from '#runtime/basics/inherited-descriptors.ts';
import { EXIT_UNSUPPORTED_FORMAT } from '#runtime/process/exit-codes.ts';
import { disableFastApiCalls } from '#runtime/process/v8-flags.ts';
import { isPackage, version } from '#runtime/process/version.ts';
import { startAtBoot, stopAtBoot, writeReadyFile } from '#supervisor/boot/at-boot.ts';
import { enterServerScope } from '#supervisor/boot/server-scope.ts';
import { removeShutdownUnit, startShutdownUnit } from '#supervisor/boot/shutdown-unit.ts';
import { assertNoSupervisor, isRunning } from '#supervisor/children/orphans.ts';
import { stopCluster } from '#supervisor/children/stop-cluster.ts';
import { readClientAddress } from '#supervisor/config/external-nats.ts';
import { assertDefaultOnDisk } from '#supervisor/config/memory-disks.ts';
import {
  type RawOptions,
  resolveDataDirectory,
  toOptionName,
  type UpOptions,
} from '#supervisor/config/options.ts';
import { resumeReplacement } from '#supervisor/config/replacement.ts';
import { type Setting, settingRows } from '#supervisor/config/settings-table.ts';
import { findOtherHost } from '#supervisor/core/default-data.ts';
import { describeSettings } from '#supervisor/diagnostics/settings-checks.ts';
import { planStart } from '#supervisor/start/plan.ts';
import { Supervisor } from '#supervisor/supervisor.ts';
import { handover } from '#supervisor/upgrade/handover.ts';
import { DATA_OPTION } from '../core/options.ts';
import { changeAddresses } from './addresses.ts';
import { clientContexts } from './client-contexts.ts';
import { type CommandLocation, linkCommand } from './command-link.ts';
import { isDetached, notifyParentReady, startDetached, writeDetached } from './detach.ts';
import { showExample } from './example.ts';
import {
  assertDefaultClusterName,
  prepareNatsLogin,
  resolveExternalAddress,
  type WrittenAddress,
} from './external-nats.ts';
import { assertUsableFiles, isUnitStart, printSettings, saveSettings } from './settings.ts';
import { printSummary, printUnitLogins } from './summary.ts';
import { createTerminal, type Terminal, wantsColour, writeStdout } from './terminal.ts';

const COMMAND_PATH = fileURLToPath(new URL('../mesozoo', import.meta.url));
const SETTINGS_ADVICE =
  'and repeat this command, or add --at-boot if systemd runs it. No setting was changed. A second cluster needs its own --data DIR';

/** Overrides the options that concern only the first supervisor of a process. */
const AFTER_HANDOVER = {
  example: false,
  detach: false,
  atBoot: false,
  link: false,
  coords: undefined,
};

export function addUp(program: Command): void {
  const up = program
    .command('up')
    .description('start a cluster on this host and run the example job')
    .option('--no-example', 'do not run the example job')
    .option(...DATA_OPTION)
    .option('--coords <n>', 'number of quorum members; first start only (default: 3)');
  addSettings(up, 'processes');
  addHostOptions(up).option(
    '--server <addresses>',
    'tell this host where the hosts with a coord or master have moved: ADDRESS, or NAME=ADDRESS,…',
  );
  addSettings(up, 'nats')
    .option('--context <context>', 'use the external NATS server and the login of this context')
    .option('--config <file>', 'configuration file with that context (MESOZOO_CONFIG)');
  addSettings(up, 'clients')
    .option(
      '--detach',
      'run in the background and return when the cluster is ready; stop it with "mesozoo down"',
    )
    .addHelpText(
      'after',
      '\nLater starts keep the options, in settings.json of the data directory. Only --no-example, --data, --coords, --at-boot,\n--server, --no-link and --detach concern one start.\n\nExamples:\n  mesozoo up --no-example\n  mesozoo up --coords 5 --agents 3 --data ~/five --port-offset 100\n  mesozoo up --detach && mesozoo status',
    )
    .action(async ({ context: _context, config: _config, ...others }) => {
      assertDefaultClusterName(program.opts().cluster);
      const rawOptions = { ...others, ...(handover && AFTER_HANDOVER) };
      const external = await resolveExternalAddress({ ...program.opts(), ...up.opts() });
      return runUp({ ...rawOptions, ...(external && { nats: external.url }) }, external);
    });
}

function addSettings(command: Command, section: Setting['section']): Command {
  for (const row of settingRows.filter((each) => each.section === section))
    command.option(`--${toOptionName(row.key)} <${row.argument}>`, row.help);
  return command;
}

/** Adds the options that `up` and `join` share. */
export function addHostOptions(command: Command): Command {
  return addSettings(command, 'host')
    .option(
      '--unset <names>',
      'return saved settings to their defaults, such as health-check,log-level',
      (names, earlier?: string) => (earlier === undefined ? names : `${earlier},${names}`),
    )
    .option(
      '--at-boot',
      'run as a systemd service, now and after each reboot; restarting it leaves tasks running',
    )
    .option('--no-link', 'do not link mesozoo and the Slurm commands into a directory on the PATH');
}

/**
 * `external` is `rawOptions.nats` with its login. Besides the user's own command, two other
 * processes run this: the background child that `--detach` forks (`isDetached`), and the new
 * release with which a supervisor replaces itself in an upgrade (`handover`). Both skip the checks
 * and the saving of the login, which the user's command has done.
 */
export async function runUp(rawOptions: RawOptions, external?: WrittenAddress): Promise<void> {
  const data = resolveDataDirectory(rawOptions);
  const owner = findOtherHost(data.path);
  // A user unit that release 1.2 wrote stays until `--at-boot` is repeated, and starts on every host
  // that shares the home. systemd would repeat a failure.
  if (owner !== undefined && isUnitStart(data))
    return createStdoutTerminal().warn(
      `${data.path} belongs to the host ${owner}. If this host was renamed, run "mesozoo up --at-boot --data ${data.path}"`,
    );
  await resumeReplacement(data);
  // Refuses the data of a later release before its settings are read.
  await exitOnError(() => data.readCluster());
  await exitOnError(() => assertDefaultOnDisk(data, rawOptions.data));
  const plan = planStart(data, {
    rawOptions,
    env: process.env,
    handover,
    isUnitStart: () => isUnitStart(data),
  });
  const { options, settings, saved } = plan;
  if (!isDetached() && handover === undefined && (await changeAddresses(data, plan)))
    return createStdoutTerminal().success('address', 'the running host applies the change');
  const kept = describeSettings(data, saved);
  const keepLogin = await exitOnError(() => {
    if (isDetached() || handover !== undefined) return undefined;
    if (!options.atBoot) assertNoSupervisor(data, plan.hasChanges ? SETTINGS_ADVICE : undefined);
    assertUsableFiles(options, saved);
    return prepareNatsLogin(
      data,
      external?.url === options.nats ? external : options.nats,
      createStdoutTerminal(),
    );
  }, kept && `Saved settings: ${kept}; --unset NAME removes one.`);
  if (options.atBoot) {
    const command = linkCommands(options);
    const terminal = createStdoutTerminal();
    if (await startAtBoot(data, { settings, saved, coords: options.coords }, terminal)) {
      printSettings(data, plan, terminal);
      return printUnitLogins({ terminal, options, data, command });
    }
    // The unit is written, but systemd is not running, so it starts only at the next boot. A
    // supervisor that already runs is left alone, and otherwise we start a detached one below.
    if (isRunning(data)) {
      keepLogin?.();
      saveSettings(data, plan, terminal);
      if (plan.hasChanges) terminal.success('settings', 'saved for the next start');
      return printSettings(data, plan, terminal);
    }
  }
  if ((options.detach || options.atBoot) && !isDetached())
    process.exit((await startDetached(data, rawOptions)) || process.exitCode);
  // In the foreground a descriptor may hold the caller's lock. The agent keeps it from tasks.
  if (isDetached()) closeInheritedDescriptors();
  // The terminal may go away. Write errors must not keep the supervisor from running the cluster
  // and stopping it in order.
  for (const stream of [process.stdout, process.stderr])
    stream.removeAllListeners('error').on('error', () => undefined);
  const write = isDetached() ? writeDetached : writeStdout;
  const terminal = createTerminal(write, wantsColour(process.stdout));
  const command = linkCommands(options);
  terminal.line(
    `${terminal.bold(`mesozoo ${version}`)} ${terminal.dim(`(data directory: ${data.path})`)}`,
  );
  printSettings(data, plan, terminal);
  await enterServerScope(data, options);
  disableFastApiCalls();
  const supervisor = new Supervisor({ plan, data, reporter: terminal, contexts: clientContexts });
  const exitCode = await supervisor.run(async (ready) => {
    keepLogin?.();
    saveSettings(data, plan, terminal);
    if (options.example)
      await Promise.race([
        showExample(readClientAddress(data, ready.cluster.natsUrl), terminal),
        ready.stopRequested,
      ]);
    // The supervisor has begun to stop, for example at a Ctrl-C during the example job.
    if (ready.stopping.aborted) return;
    if (handover === undefined) printSummary({ terminal, options, data, command }, plan, ready);
    writeReadyFile(data);
    notifyParentReady();
    await removeShutdownUnit(data, terminal);
  });
  await startShutdownUnit(data, COMMAND_PATH, terminal);
  // After a stop that was asked for, systemd must not start the cluster again.
  const isFinal = process.exitCode && isUnitStart(data);
  process.exit(exitCode || (isFinal ? EXIT_UNSUPPORTED_FORMAT : process.exitCode));
}

/** Exits with the code that the supervisor has for the same error. */
async function exitOnError<Result>(act: () => Result, hint?: string): Promise<Awaited<Result>> {
  try {
    return await act();
  } catch (error) {
    if (!(error instanceof MesozooError)) throw error;
    createStdoutTerminal().error(hint ? `${error.message}\n${hint}` : error.message);
    process.exit(error.code === 'UNSUPPORTED_FORMAT' ? EXIT_UNSUPPORTED_FORMAT : 1);
  }
}

/**
 * A clone is linked only in an interactive session, so that tests and scripts never change the
 * PATH's directories. A package that is on the PATH always gets Slurm's commands beside it.
 */
function linkCommands({ link }: UpOptions): CommandLocation | undefined {
  const isInteractive =
    process.stdin.isTTY && process.stdout.isTTY && (process.env.CI ?? '') === '';
  if (!link || !(isInteractive || isPackage())) return undefined;
  return linkCommand(COMMAND_PATH, process.env, isInteractive === true);
}

export function addDown(program: Command): void {
  program
    .command('down')
    .description("stop this host's agents, masters, coords and NATS, and requeue its tasks")
    .option(...DATA_OPTION)
    .option('--now', 'do not wait for tasks: SIGTERM at once, and SIGKILL after 3 s')
    .option('--not-at-boot', 'also remove the systemd unit that "up --at-boot" installed')
    .addHelpText('after', '\nExamples:\n  mesozoo down\n  mesozoo down --data ~/five')
    .action(async (rawOptions: { data?: string; now?: boolean; notAtBoot?: boolean }) => {
      const [data, terminal] = [resolveDataDirectory(rawOptions), createStdoutTerminal()];
      const wasRunning = await stopCluster(data, terminal, rawOptions.now);
      await removeShutdownUnit(data, terminal);
      const hadUnit = stopAtBoot(data, rawOptions.notAtBoot === true, terminal);
      // A second `down` succeeds. Without a directory, the cluster that was meant may still run.
      if (!wasRunning && !hadUnit && !existsSync(data.path))
        throw new MesozooError(
          'WRONG_DATA_DIRECTORY',
          `nothing was stopped, because ${data.path} does not exist: run "mesozoo down" in the directory of "mesozoo up", or name the data directory with --data DIR`,
        );
    });
}

export function createStdoutTerminal(): Terminal {
  return createTerminal(writeStdout, wantsColour(process.stdout));
}
