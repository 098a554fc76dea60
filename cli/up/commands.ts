/** `mesozoo up` and `mesozoo down`, for the command line's table of commands. */
import { fileURLToPath } from 'node:url';
import { type Command, Option } from 'commander';
import { noteReady, startAtBoot, stopAtBoot } from '../../supervisor/boot/at-boot.ts';
import {
  detachedReady,
  detachedWrite,
  isDetached,
  startDetached,
} from '../../supervisor/children/detach.ts';
import { isAlive } from '../../supervisor/children/process-identity.ts';
import { dataDirectoryOf, type UpOptions } from '../../supervisor/config/options.ts';
import { upOptionsFor } from '../../supervisor/hosts/up-options.ts';
import { Supervisor } from '../../supervisor/supervisor.ts';
import { type CommandPlace, linkCommand } from './command-link.ts';
import { stopCluster } from './down.ts';
import { createTerminal, type Terminal, wantsColour } from './terminal.ts';

export function addUp(program: Command): void {
  const up = program
    .command('up')
    .description('start a cluster on this machine, run the example, and stay')
    .option('--no-example', 'everything but the example job')
    .option('--data <dir>', 'where everything lies (default: .mesozoo)')
    .option('--coords <n>', 'members of the quorum, at the first start (default: 3)')
    .option('--masters <n>', 'masters, of which one leads (default: 2)')
    .option(
      '--agents <n>',
      'divide the machine among so many agents, to try failures (default: 1)',
    );
  addMachineOptions(up)
    .option('--nats <url>', 'use a running NATS server or cluster')
    .option('--zoo-cfg <file>', 'settings for ZooKeeper clients, as ZooKeeper has them')
    .option('--credentials <file>', 'passwords for the HTTP ports of Mesos, as Mesos has them')
    .addOption(
      new Option(
        '--anonymous <mode>',
        'clients without credentials: on, off, or while nobody else can log in here (default: auto)',
      ).env('MESOZOO_ANONYMOUS'),
    )
    .option('--detach', 'come back when the cluster is ready; stop it with "mesozoo down"')
    .addHelpText(
      'after',
      '\nExamples:\n  mesozoo up --no-example\n  mesozoo up --coords 5 --agents 3 --data /var/tmp/five --port-offset 100\n  mesozoo up --detach && mesozoo status',
    )
    .action((given: Record<string, unknown>) => runUp(given));
}

/** Those that `join` takes too. */
export function addMachineOptions(command: Command): Command {
  return command
    .option(
      '--isolation <mode>',
      'limits of tasks: required, none, or as far as possible (default: auto)',
    )
    .option('--docker-socket <path>', "of Docker's engine, or off (default: /var/run/docker.sock)")
    .option('--container-mounts <directories>', 'that all accounts may mount: /scratch,/data:ro')
    .option('--resources <amounts>', 'of your own naming, for each agent here: licence:3;token:1')
    .option('--attributes <values>', 'of the agents here, for constraints: rack:r1;ssd:yes')
    .option('--port-offset <n>', 'added to every port, for several clusters on one machine')
    .option('--log-level <level>', 'debug, info, warn or error (default: info)')
    .option(
      '--at-boot',
      'let systemd run it, now and after each reboot; a restart leaves tasks running',
    )
    .option('--no-link', 'leave the directories of the PATH alone: no link to this command there');
}

/** `args`: the same as a command line, for the background, where this one is another. */
export async function runUp(given: Record<string, unknown>, args?: string[]): Promise<void> {
  const data = dataDirectoryOf(given);
  const options = upOptionsFor(data, given.atBoot ? { ...given, detach: true } : given);
  if (options.atBoot && !isDetached()) {
    placeOf(options);
    if (await startAtBoot(data, given, plainTerminal())) return;
    const { supervisor } = data.processes();
    if (supervisor !== undefined && isAlive(supervisor)) return;
  }
  if (options.detach && !isDetached()) process.exit(await startDetached(data, args));
  // Whoever watched may have gone, terminal and all: the cluster is kept, and stopped in order, all the same.
  for (const stream of [process.stdout, process.stderr])
    stream.removeAllListeners('error').on('error', () => undefined);
  const write = isDetached() ? detachedWrite : (text: string) => process.stdout.write(text);
  const terminal = createTerminal(write, wantsColour(process.stdout));
  process.exit(
    await new Supervisor(options, data, terminal, placeOf(options)).run(() => {
      noteReady(data);
      detachedReady();
    }),
  );
}

/** Only for a person who looks on: neither tests nor scripts change what the machine has on its PATH. */
function placeOf({ link }: UpOptions): CommandPlace | undefined {
  const isPerson = process.stdin.isTTY && process.stdout.isTTY && (process.env.CI ?? '') === '';
  const program = fileURLToPath(new URL('../mesozoo', import.meta.url));
  return link && isPerson ? linkCommand(program, process.env) : undefined;
}

export function addDown(program: Command): void {
  program
    .command('down')
    .description(
      'stop the cluster of a data directory: running tasks, agents, masters, coords, NATS',
    )
    .option('--data <dir>', 'where it lies (default: .mesozoo)')
    .option('--not-at-boot', 'also remove the unit that "up --at-boot" has written')
    .addHelpText('after', '\nExamples:\n  mesozoo down\n  mesozoo down --data /var/tmp/five')
    .action(async (given: { data?: string; notAtBoot?: boolean }) => {
      const [data, terminal] = [dataDirectoryOf(given), plainTerminal()];
      await stopCluster(data, terminal);
      stopAtBoot(data, given.notAtBoot === true, terminal);
    });
}

export function plainTerminal(): Terminal {
  return createTerminal((text) => process.stdout.write(text), wantsColour(process.stdout));
}
