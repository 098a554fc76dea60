/** `mesozoo upgrade …`: moves all hosts to another release, one at a time. */

import type { Command } from 'commander';
import { listSilentCoords } from '#protocol/cluster/health.ts';
import { isOlderMinorRelease, LATEST_CLUSTER_VERSION } from '#protocol/core/cluster-version.ts';
import { listIncompatibleFormats } from '#protocol/core/formats.ts';
import { ComposeVolumes, resolveClusterData } from '#supervisor/backup/compose-volumes.ts';
import { assertOwnAccount } from '#supervisor/backup/new-quorum.ts';
import { queryCoords } from '#supervisor/coords/members.ts';
import { describeUpgrade } from '#supervisor/hosts/model/upgrade-record.ts';
import { type ClusterUpgrader, withUpgrader } from '#supervisor/upgrade/cluster-upgrader.ts';
import {
  finalizeUpgrade,
  type ProcessRelease,
  rollBackUpgrade,
  upgradeCluster,
} from '#supervisor/upgrade/upgrade.ts';
import { parseSecondsOption } from '../../core/arguments.ts';
import { listProcessReleases, readMasters } from '../../core/cluster-status.ts';
import { DATA_OPTION } from '../../core/options.ts';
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
const QUERY_MS = 10_000;

export function addUpgrade(program: Command, { platform }: CommandDeps): void {
  const reporter = createTerminal((text) => platform.stdout.write(text), false);
  const run = async (options: Options, act: (upgrader: ClusterUpgrader) => Promise<string>) => {
    const { force, timeout = TIMEOUT_SECONDS } = options;
    const data = resolveClusterData(options, platform.env);
    if (!(data instanceof ComposeVolumes)) assertOwnAccount(data);
    reporter.line(await withUpgrader(data, { reporter, force, timeoutMs: timeout * 1000 }, act));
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
      .option(...DATA_OPTION);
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
      run(options, (upgrader) => upgradeCluster(upgrader, path, options.dryRun)),
    );
  addStep('rollback', 'return every host to its previous release').action((options: Options) =>
    run(options, rollBackUpgrade),
  );
  addStep(
    'finalize',
    'make an upgrade permanent, also one by hand; older releases then refuse the data',
  ).action((options: Options) =>
    run(options, (upgrader) => finalizeUpgrade(upgrader, () => listProcesses(upgrader))),
  );
  add('status', 'show the state of the upgrade, and the version that each host last reported')
    .option('--json', 'print JSON')
    .action((options: Options) => run(options, (upgrader) => formatStatus(upgrader, options)));
  // Earlier releases run this on a staged one, so its input and output must not change.
  upgrade.command('__check-formats <json>', { hidden: true }).action((json: string) => {
    platform.stdout.write(listIncompatibleFormats(JSON.parse(json)).join(', '));
  });
}

/** Includes silent coords, because one of an older release could not follow the quorum later. */
async function listProcesses({ connection }: ClusterUpgrader): Promise<ProcessRelease[]> {
  const options = { retryTimeoutMs: QUERY_MS };
  const [coords, masters, state] = await Promise.all([
    queryCoords(connection, QUERY_MS),
    readMasters(connection, options),
    connection.call('cluster.state', {}, options),
  ]);
  return [
    ...listSilentCoords(coords).map((id) => ({ name: `coord ${id}`, version: undefined })),
    ...listProcessReleases({ coords, masters, state }),
  ];
}

async function formatStatus(upgrader: ClusterUpgrader, { json }: Options): Promise<string> {
  await upgrader.requestFirstReports();
  const record = await upgrader.read();
  const { state, target, clusterVersion: recorded = upgrader.data.readCluster()!.version } = record;
  // A data directory may be newer than the tree: after a restore, or on a host that joined later.
  const stored = await upgrader.store.readClusterVersion();
  const clusterVersion = isOlderMinorRelease(stored, recorded) ? `${stored}.0` : recorded;
  const hosts = (await upgrader.listHosts()).map(({ name, version, error }) => ({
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
  // No upgrade is recorded, but this command is newer than the cluster version. The operator is
  // then upgrading by hand, by restarting the processes with the new release.
  const isByHand = state === 'idle' && isOlderMinorRelease(stored, LATEST_CLUSTER_VERSION);
  const next = isByHand
    ? `once every process runs ${LATEST_CLUSTER_VERSION}, run "mesozoo upgrade finalize"`
    : describeUpgrade(record);
  return `${hosts.length > 0 ? table : ''}the cluster version is ${clusterVersion}\n${next}`;
}
