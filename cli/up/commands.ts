/** Defines the commands `mesozoo up` and `mesozoo down`. */

import { fileURLToPath } from 'node:url';
import { type Command, Option } from 'commander';
import { MesozooError } from '#protocol/core/errors.ts';
import { EXIT_UNSUPPORTED_FORMAT } from '#runtime/process/exit-codes.ts';
import { version } from '#runtime/process/version.ts';
import { startAtBoot, stopAtBoot, writeReadyFile } from '#supervisor/boot/at-boot.ts';
import { enterServerScope } from '#supervisor/boot/server-scope.ts';
import { removeShutdownUnit, startShutdownUnit } from '#supervisor/boot/shutdown-unit.ts';
import { stopCluster } from '#supervisor/children/stop-cluster.ts';
import { readClientAddress } from '#supervisor/config/external-nats.ts';
import { resolveDataDirectory, type UpOptions } from '#supervisor/config/options.ts';
import { resumeReplacement } from '#supervisor/config/replacement.ts';
import { isAlive } from '#supervisor/core/process-identity.ts';
import { resolveUpOptions } from '#supervisor/hosts/up-options.ts';
import { Supervisor } from '#supervisor/supervisor.ts';
import { handover } from '#supervisor/upgrade/handover.ts';
import { clientContexts } from './client-contexts.ts';
import { type CommandLocation, linkCommand } from './command-link.ts';
import { isDetached, notifyParentReady, startDetached, writeDetached } from './detach.ts';
import { showExample } from './example.ts';
import {
  assertDefaultClusterName,
  prepareExternalNats,
  replaceAddressArguments,
  resolveExternalAddress,
  type WrittenAddress,
} from './external-nats.ts';
import { printSummary, printUnitLogins } from './summary.ts';
import { createTerminal, type Terminal, wantsColour, writeStdout } from './terminal.ts';

const COMMAND_PATH = fileURLToPath(new URL('../mesozoo', import.meta.url));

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
    .option('--data <dir>', 'data directory (default: .mesozoo)')
    .option('--coords <n>', 'number of quorum members; first start only (default: 3)')
    .option('--masters <n>', 'number of masters: one leader, the others standby (default: 2)')
    .option(
      '--agents <n>',
      'number of agents that share this host, for testing failures (default: 1)',
    );
  addHostOptions(up)
    .option(
      '--nats <url>',
      'use an external NATS server or cluster; see docs/guides/existing-nats.md',
    )
    .option('--context <context>', 'use the external NATS server and the login of this context')
    .option('--config <file>', 'configuration file with that context (MESOZOO_CONFIG)')
    .option('--zoo-cfg <file>', "settings for ZooKeeper clients, in ZooKeeper's zoo.cfg format")
    .option('--credentials <file>', "credentials for the Mesos HTTP APIs, in Mesos' format")
    .addOption(
      new Option(
        '--anonymous <mode>',
        'on gives clients without credentials, and so every account of this host, full access; auto means off (default: off)',
      ).env('MESOZOO_ANONYMOUS'),
    )
    .option(
      '--detach',
      'run in the background and return when the cluster is ready; stop it with "mesozoo down"',
    )
    .addHelpText(
      'after',
      '\nExamples:\n  mesozoo up --no-example\n  mesozoo up --coords 5 --agents 3 --data /var/tmp/five --port-offset 100\n  mesozoo up --detach && mesozoo status',
    )
    .action(async ({ context: _context, config: _config, ...others }) => {
      assertDefaultClusterName(program.opts().cluster);
      const rawOptions = { ...others, ...(handover && AFTER_HANDOVER) };
      const external = await resolveExternalAddress({ ...program.opts(), ...up.opts() });
      if (external === undefined) return runUp(rawOptions);
      const args = replaceAddressArguments(process.argv.slice(2), external.url);
      return runUp({ ...rawOptions, nats: external.url }, args, external);
    });
}

/** Adds the options that `up` and `join` share. */
export function addHostOptions(command: Command): Command {
  return command
    .option(
      '--isolation <mode>',
      'enforce resource limits of tasks: required, none, or auto to enforce what is possible (default: auto)',
    )
    .option(
      '--docker-socket <path>',
      'socket of the Docker engine, or "off" (default: /var/run/docker.sock)',
    )
    .addOption(new Option('--container-mounts <directories>', 'has no effect').hideHelp())
    .option(
      '--resources <amounts>',
      'custom resources of each agent on this host, such as licence:3;token:1',
    )
    .option(
      '--attributes <values>',
      'attributes of the agents on this host, for constraints, such as rack:r1;ssd:yes',
    )
    .option(
      '--health-check <program>',
      'absolute path of a program that checks this host; while it fails, no task starts here',
    )
    .option(
      '--agent-remove-seconds <n>',
      "how long this host's masters wait for an unreachable agent (default: 300; for services 30)",
    )
    .option(
      '--warning-seconds-max <n>',
      "longest time that this host's masters leave a preempted or drained task after its warning (default: 300)",
    )
    .option(
      '--proxy-host <address>',
      'address of the service proxy and its DNS server; 0.0.0.0 admits other hosts (default: 127.0.0.1)',
    )
    .addOption(
      new Option(
        '--dns-port <n>',
        'port of the DNS server for services, or 0 for none (default: 8600)',
      ).env('MESOZOO_DNS_PORT'),
    )
    .option(
      '--port-offset <n>',
      'add this number to every port, to run several clusters on one host',
    )
    .option('--log-level <level>', 'debug, info, warn or error (default: info)')
    .option(
      '--at-boot',
      'run as a systemd service, now and after each reboot; restarting it leaves tasks running',
    )
    .option('--no-link', 'do not link the mesozoo command into a directory on the PATH');
}

/**
 * `args` is the equivalent `up` command line for the background process; pass it if the current
 * command is not `up`. `external` is `rawOptions.nats` with its login.
 */
export async function runUp(
  rawOptions: Record<string, unknown>,
  args = process.argv.slice(2),
  external?: WrittenAddress,
): Promise<void> {
  const data = resolveDataDirectory(rawOptions);
  await resumeReplacement(data);
  const options = resolveUpOptions(
    data,
    rawOptions.atBoot ? { ...rawOptions, detach: true } : rawOptions,
  );
  const isRunning = () => {
    const { supervisor } = data.readProcesses();
    return supervisor !== undefined && isAlive(supervisor);
  };
  // A second supervisor is refused below, and must not replace the login of the first.
  if (external !== undefined && !isDetached() && (options.atBoot || !isRunning()))
    await prepareExternalNats(data, external, createStdoutTerminal()).catch(exitWithError);
  if (options.atBoot && !isDetached()) {
    linkIfInteractive(options);
    const terminal = createStdoutTerminal();
    if (await startAtBoot(data, rawOptions, terminal))
      return printUnitLogins({ terminal, options, data, command: undefined });
    if (isRunning()) return;
  }
  if (options.detach && !isDetached()) process.exit(await startDetached(data, args));
  // The terminal may go away. Write errors must not keep the supervisor from running the cluster
  // and stopping it in order.
  for (const stream of [process.stdout, process.stderr])
    stream.removeAllListeners('error').on('error', () => undefined);
  const write = isDetached() ? writeDetached : writeStdout;
  const terminal = createTerminal(write, wantsColour(process.stdout));
  const command = linkIfInteractive(options);
  terminal.line(
    `${terminal.bold(`mesozoo ${version}`)} ${terminal.dim(`(data directory: ${data.path})`)}`,
  );
  await enterServerScope(data, options);
  const supervisor = new Supervisor({
    options,
    data,
    reporter: terminal,
    contexts: clientContexts,
    args,
  });
  const exitCode = await supervisor.run(async (ready) => {
    if (options.example)
      await Promise.race([
        showExample(readClientAddress(data, ready.cluster.natsUrl), terminal),
        ready.stopRequested,
      ]);
    if (ready.isStopping()) return;
    if (handover === undefined) printSummary({ terminal, options, data, command }, ready);
    writeReadyFile(data);
    notifyParentReady();
    await removeShutdownUnit(data, terminal);
  });
  await startShutdownUnit(data, COMMAND_PATH, terminal);
  process.exit(exitCode);
}

/** Exits with the code that the supervisor has for the same error. */
function exitWithError(error: unknown): never {
  if (!(error instanceof MesozooError)) throw error;
  createStdoutTerminal().error(error.message);
  process.exit(error.code === 'UNSUPPORTED_FORMAT' ? EXIT_UNSUPPORTED_FORMAT : 1);
}

/**
 * Links the command only in an interactive session, so that tests and scripts never change the
 * PATH's directories.
 */
function linkIfInteractive({ link }: UpOptions): CommandLocation | undefined {
  const isInteractive =
    process.stdin.isTTY && process.stdout.isTTY && (process.env.CI ?? '') === '';
  return link && isInteractive ? linkCommand(COMMAND_PATH, process.env) : undefined;
}

export function addDown(program: Command): void {
  program
    .command('down')
    .description("stop this host's agents, masters, coords and NATS, and requeue its tasks")
    .option('--data <dir>', 'data directory (default: .mesozoo)')
    .option('--now', 'do not wait for services: no drain, no order, and SIGKILL after 3 s')
    .option('--not-at-boot', 'also remove the systemd unit that "up --at-boot" installed')
    .addHelpText('after', '\nExamples:\n  mesozoo down\n  mesozoo down --data /var/tmp/five')
    .action(async (rawOptions: { data?: string; now?: boolean; notAtBoot?: boolean }) => {
      const [data, terminal] = [resolveDataDirectory(rawOptions), createStdoutTerminal()];
      await stopCluster(data, terminal, rawOptions.now);
      await removeShutdownUnit(data, terminal);
      stopAtBoot(data, rawOptions.notAtBoot === true, terminal);
    });
}

export function createStdoutTerminal(): Terminal {
  return createTerminal(writeStdout, wantsColour(process.stdout));
}
