/** `mesozoo zk import`, `export` and `diff`. Each loads its code only when it runs. */

import { basename } from 'node:path';
import type { Command } from 'commander';
import { pluralize } from '#protocol/core/format.ts';
import type { Summary } from '#supervisor/migration/zookeeper-state.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { DATA_OPTION } from '../../core/options.ts';
import type { CommandDeps } from '../../core/run-command.ts';
import { keepControls } from '../../format/sanitize.ts';

const BAR_WIDTH = 30;
const append = (value: string, earlier: string[] = []) => [...earlier, value];
const EXCLUDE = ['--exclude <path>', 'leave out this subtree (repeatable)', append] as const;

export function addMigration(zk: Command, deps: CommandDeps): void {
  const { stdout, stderr } = deps.platform;
  let status = '';
  const showStatus = (text: string) => {
    if (stderr.isTTY && text !== status) stderr.write(keepControls('\r\x1b[K') + text);
    status = text;
  };
  const onProgress = (path: string, fraction: number) =>
    showStatus(
      `[${'#'.repeat(Math.round(fraction * BAR_WIDTH)).padEnd(BAR_WIDTH)}] ${basename(path)}`,
    );
  const warn = (text: string) => {
    showStatus('');
    stderr.write(`mesozoo: warning: ${text}\n`);
  };
  const print = (command: Command, result: unknown, lines: unknown[]) =>
    stdout.write(
      `${command.optsWithGlobals().json ? JSON.stringify(result) : lines.filter(Boolean).join('\n')}\n`,
    );
  const add = (usage: string, description: string, example: string) =>
    zk
      .command(usage)
      .description(description)
      .option('--json', 'print JSON instead of text')
      .addHelpText('after', `\nExamples:\n  mesozoo zk ${example}`);

  add(
    'import <dir>',
    "import a stopped ZooKeeper's dataDir into a new or stopped cluster",
    'import /var/lib/zookeeper --dry-run',
  )
    .option(...DATA_OPTION)
    .option('--coords <n>', 'number of quorum members of a new cluster (default: 3)')
    .option('--log-dir <dir>', "ZooKeeper's dataLogDir, if it has one")
    .option('--allow-no-log', 'accept a snapshot without a transaction log')
    .option(...EXCLUDE)
    .option('--end-sessions', 'end all sessions; use it if the files may lack writes')
    .option('--dry-run', 'check everything, and change nothing')
    .action(async (directory: string, options, command: Command) => {
      const { parseUpOptions, resolveDataDirectory } = await import(
        '#supervisor/config/options.ts'
      );
      const { assertDefaultOnDisk } = await import('#supervisor/config/memory-disks.ts');
      const { importZooKeeper } = await import('#supervisor/migration/import.ts');
      const { coords } = parseUpOptions({ coords: options.coords });
      const settings = { ...options, coords, warn, onProgress };
      const data = resolveDataDirectory(options);
      if (!options.dryRun) assertDefaultOnDisk(data, options.data);
      const result = await importZooKeeper(data, directory, settings).finally(() => showStatus(''));
      print(command, result, [
        formatSummary(options.dryRun ? 'would import' : 'imported', result),
        result.replaced && `The cluster's old files are in ${result.replaced}.`,
      ]);
    });

  add(
    'export <dir>',
    "write a stopped cluster's tree as a dataDir for ZooKeeper",
    'export /var/lib/zookeeper',
  )
    .option(...DATA_OPTION)
    .action(async (directory: string, options, command: Command) => {
      const { resolveDataDirectory } = await import('#supervisor/config/options.ts');
      const { exportZooKeeper } = await import('#supervisor/migration/export.ts');
      const result = await exportZooKeeper(resolveDataDirectory(options), directory);
      if (result.hasTtls)
        warn('set extendedTypesEnabled=true in zoo.cfg, or ZooKeeper deletes the TTL znodes');
      print(command, result, [
        formatSummary('exported', result),
        result.endedSessions &&
          `Sessions that began on mesozoo (${result.endedSessions}) end, with their ephemeral znodes.`,
      ]);
    });

  add(
    'diff <server> <server>',
    'compare the trees of two live servers; exit with 1 if they differ',
    'diff zookeeper1:2181 localhost:2181 --auth super:secret',
  )
    .option('--path <path>', 'compare only this subtree')
    .option(...EXCLUDE)
    .option('--auth <user:password>', 'authenticate with the digest scheme (repeatable)', append)
    .option('--ignore-stat', 'compare only data and ACLs')
    .action(async (server: string, other: string, options, command: Command) => {
      const { diffServers } = await import('#supervisor/migration/diff.ts');
      const result = await diffServers([server, other], options);
      const { znodes, differences } = result;
      print(command, result, [
        ...differences.map(({ path, reason }) => `${path}: ${reason}`),
        `${znodes - differences.length} of ${znodes} znodes are equal`,
      ]);
      deps.setExitCode(differences.length > 0 ? exitCodes.failed : exitCodes.ok);
    });
}

function formatSummary(verb: string, { znodes, sessions, lastZxid }: Summary): string {
  return `${verb} ${znodes} znodes and ${pluralize(sessions, 'session')}, up to zxid 0x${lastZxid.toString(16)}`;
}
