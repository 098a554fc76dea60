/** `mesozoo upgrade …`: moves all hosts to another release, one at a time. */
import type { Command } from 'commander';
import { listIncompatibleFormats } from '../../../protocol/core/formats.ts';
import { assertOwnAccount } from '../../../supervisor/backup/new-quorum.ts';
import { resolveDataDirectory } from '../../../supervisor/config/options.ts';
import { describeUpgrade } from '../../../supervisor/hosts/model/rollout.ts';
import { type Rollout, withRollout } from '../../../supervisor/upgrade/rollout.ts';
import {
  finalizeUpgrade,
  rollBackUpgrade,
  upgradeCluster,
} from '../../../supervisor/upgrade/upgrade.ts';
import { parseSecondsOption } from '../../core/arguments.ts';
import type { CommandDeps } from '../../core/run-command.ts';
import { formatTable } from '../../format/table.ts';
import { createTerminal } from '../../up/terminal.ts';

interface Options {
  readonly data?: string;
  readonly timeout?: number;
  readonly force?: boolean;
  readonly dryRun?: boolean;
  readonly json?: boolean;
}

const TIMEOUT_SECONDS = 120;

export function addUpgrade(program: Command, { platform }: CommandDeps): void {
  const reporter = createTerminal((text) => platform.stdout.write(text), false);
  const run = async (options: Options, act: (rollout: Rollout) => Promise<string>) => {
    const { force, timeout = TIMEOUT_SECONDS } = options;
    const data = resolveDataDirectory(options);
    assertOwnAccount(data);
    reporter.line(await withRollout(data, { reporter, force, timeoutMs: timeout * 1000 }, act));
  };
  const upgrade = program
    .command('upgrade')
    .description('upgrade all hosts in turn while tasks keep running, or roll back')
    .addHelpText(
      'after',
      `
Run these on a host with a coord or master, as the account that runs the cluster. Repeat an interrupted command to resume it.

Examples:
  mesozoo upgrade mesozoo-next.tgz --dry-run
  mesozoo upgrade mesozoo-next.tgz
  mesozoo upgrade finalize`,
    );
  const add = (usage: string, description: string) =>
    upgrade
      .command(usage, { isDefault: usage.startsWith('apply') })
      .description(description)
      .option('--data <dir>', "this host's data directory (default: .mesozoo)");
  const addStep = (usage: string, description: string) =>
    add(usage, description)
      .option('--force', 'continue although the cluster is not healthy')
      .option(
        '--timeout <time>',
        `for each host, and each health check (default: ${TIMEOUT_SECONDS}s)`,
        parseSecondsOption,
      );

  addStep('apply <file>', 'upgrade to a package, clone or installation (the default command)')
    .option('--dry-run', 'copy the release to every host and test it, but restart nothing')
    .action((path: string, options: Options) =>
      run(options, (rollout) => upgradeCluster(rollout, path, options.dryRun)),
    );
  addStep('rollback', 'return every host to its previous release').action((options: Options) =>
    run(options, rollBackUpgrade),
  );
  addStep('finalize', 'make the upgrade permanent; older releases then refuse the data').action(
    (options: Options) => run(options, finalizeUpgrade),
  );
  add('status', 'show the state of the upgrade, and the version that each host last reported')
    .option('--json', 'print JSON')
    .action((options: Options) => run(options, (rollout) => formatStatus(rollout, options)));
  // Earlier releases run this on a staged one, so its input and output must not change.
  upgrade.command('__check-formats <json>', { hidden: true }).action((json: string) => {
    platform.stdout.write(listIncompatibleFormats(JSON.parse(json)).join(', '));
  });
}

async function formatStatus(rollout: Rollout, { json }: Options): Promise<string> {
  await rollout.requestFirstReports();
  const record = await rollout.read();
  const { state, target, clusterVersion = rollout.data.readCluster()!.version } = record;
  const hosts = (await rollout.listHosts()).map(({ name, version, error }) => ({
    name,
    version,
    error,
  }));
  if (json) return JSON.stringify({ state, clusterVersion, target: target?.version, hosts });
  const table = formatTable(
    [
      { title: 'HOST', value: ({ name }) => name },
      { title: 'VERSION', value: ({ version }) => version },
      { title: 'ERROR', value: ({ error }) => error },
    ],
    hosts,
  );
  return `${table}the cluster version is ${clusterVersion}\n${describeUpgrade(record)}`;
}
