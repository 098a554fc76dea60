/** `mesozoo backup …`: saves, verifies, restores and schedules backups on this host. */

import { accessSync, constants, mkdirSync, rmSync, statSync } from 'node:fs';
import { resolve } from 'node:path';
import { type Command, Option } from 'commander';
import { MesozooError } from '#protocol/core/errors.ts';
import { pluralize } from '#protocol/core/format.ts';
import { formatReleaseCommand } from '#protocol/tasks/hold-causes.ts';
import { type Manifest, readBackup } from '#supervisor/backup/backup-file.ts';
import { ComposeVolumes, resolveClusterData } from '#supervisor/backup/compose-volumes.ts';
import { withFileErrors } from '#supervisor/backup/file-errors.ts';
import { assertOwnAccount } from '#supervisor/backup/new-quorum.ts';
import { readPassphrase } from '#supervisor/backup/passphrase.ts';
import { assertRestorable } from '#supervisor/backup/restorability.ts';
import { chooseSecrets, restoreBackup, type SecretSources } from '#supervisor/backup/restore.ts';
import { saveBackup } from '#supervisor/backup/save.ts';
import {
  explainUnrestorable,
  hashNewestSecret,
  readSchedule,
  SCHEDULE_FILE,
} from '#supervisor/backup/schedule.ts';
import { assertDefaultOnDisk } from '#supervisor/config/memory-disks.ts';
import { parseUpOptions } from '#supervisor/config/options.ts';
import { formatPath } from '#supervisor/core/paths.ts';
import { parseCount, parseSecondsOption } from '../../core/arguments.ts';
import type { Platform } from '../../core/context.ts';
import { DATA_OPTION } from '../../core/options.ts';
import type { CommandDeps } from '../../core/run-command.ts';
import { formatPairs } from '../../format/table.ts';
import { formatLocalTime } from '../../format/times.ts';

interface Options extends SecretSources {
  readonly data?: string;
  readonly json?: boolean;
  readonly secretsKeptElsewhere?: boolean;
}

const SECRETS = ['--secrets-file <file>', "a copy of the cluster's secrets.json or .env"] as const;
const KEPT_ELSEWHERE = [
  '--secrets-kept-elsewhere',
  'go without a passphrase: another machine has a copy of secrets.json or .env',
] as const;

export function addBackup(program: Command, { platform }: CommandDeps): void {
  const backup = program
    .command('backup')
    .description('save, verify, restore and schedule backups')
    .addHelpText(
      'after',
      `
Run these on a host with a coord, as the account that runs the cluster.

Examples:
  mesozoo backup save monday.backup --passphrase-file passphrase
  mesozoo backup verify monday.backup
  mesozoo backup restore monday.backup --passphrase-file passphrase --data restored
  mesozoo backup schedule /mnt/backups --every 6h --keep 28 --passphrase-file passphrase`,
    );
  const add = (usage: string, description: string) =>
    backup
      .command(usage)
      .description(description)
      .option('--passphrase-file <file>', "its first line encrypts the cluster's secrets")
      .option('--json', 'print JSON');

  add('save <file>', 'save the tree, users, secrets and history while the cluster serves')
    .option(...DATA_OPTION)
    .option(...KEPT_ELSEWHERE)
    .option('--stale', "save this host's data as they are, also when stopped or without a quorum")
    .action(async (file: string, options: Options & { stale?: boolean }) => {
      const manifest = await saveBackup(resolveClusterData(options, platform.env), file, {
        ...options,
        warn: (text) => platform.stderr.write(`mesozoo: warning: ${text}\n`),
      });
      printManifest(platform, options, `saved ${file}`, manifest);
    });

  add('verify <file>', "check a backup's checksum and tree, and the passphrase if it is given")
    .option(...SECRETS)
    .action((file: string, options: Options) => {
      const content = readBackup(file);
      const data = resolveClusterData(options, platform.env);
      // We call this only for its checks: it throws if the secrets do not fit the backup. Under
      // Docker Compose the secrets are in `.env`, so they can be checked without any option.
      if (data instanceof ComposeVolumes || (options.passphraseFile ?? options.secretsFile))
        chooseSecrets(data, content, options);
      printManifest(platform, options, `${file} is intact`, content.manifest);
    });

  add('restore <file>', 'create a new cluster from a backup')
    .option(...DATA_OPTION)
    .option(...SECRETS)
    .option('--coords <n>', 'number of quorum members', '3')
    .action(async (file: string, options: Options & { coords: string }) => {
      const { coords } = parseUpOptions({ coords: options.coords });
      const [data, content] = [resolveClusterData(options, platform.env), readBackup(file)];
      if (!(data instanceof ComposeVolumes)) assertDefaultOnDisk(data, options.data);
      const { zxid, heldTasks } = await restoreBackup(
        data,
        content,
        chooseSecrets(data, content, options),
        coords!,
      );
      const start =
        data instanceof ComposeVolumes
          ? 'docker compose up --detach --wait'
          : `mesozoo up --data ${formatPath(data.path)}`;
      const text = `restored the state of ${formatLocalTime(content.manifest.createdAtMs)}
${pluralize(heldTasks, 'unfinished task is', 'unfinished tasks are')} held, and so are overdue runs of schedules, because they may have run since.
Start the cluster with "${start}". Then "mesozoo ps" lists them, and "${formatReleaseCommand('restore')}" lets them run.`;
      print(platform, options, text, { data: data.path, coords, zxid, heldTasks });
    });

  add('schedule [dir]', 'let this host save backups regularly, or show its schedule')
    .option(...DATA_OPTION)
    .option(...KEPT_ELSEWHERE)
    .option('--every <time>', 'time between backups (default: 6h)', parseSecondsOption)
    .option('--keep <n>', 'number of backups to keep (default: 28)', parseCount)
    .addOption(
      new Option('--off', 'end the schedule').conflicts([
        'every',
        'keep',
        'passphraseFile',
        'secretsKeptElsewhere',
      ]),
    )
    .action((directory: string | undefined, options) => schedule(platform, directory, options));
}

function schedule(
  platform: Platform,
  directory: string | undefined,
  options: Options & { every?: number; keep?: number; off?: boolean },
): void {
  const {
    every: everySeconds = 6 * 3600,
    keep = 28,
    passphraseFile,
    secretsKeptElsewhere,
    off,
  } = options;
  const data = resolveClusterData(options, platform.env);
  const refuse = (text: string) => new MesozooError('BAD_ARGUMENT', text);
  if (data instanceof ComposeVolumes)
    throw refuse(
      'Docker Compose has no supervisor to keep a schedule: run "backup save" from cron',
    );
  if (data.readCoords().present.length === 0)
    throw refuse(`${data.path} has no coord: schedule backups on a host that has one`);
  if (off && directory !== undefined) throw refuse('--off takes no directory');
  if (off || directory !== undefined) assertOwnAccount(data);
  if (off) rmSync(data.resolve(SCHEDULE_FILE), { force: true });
  else if (directory !== undefined) {
    if (everySeconds < 60) throw refuse('--every must be at least 1m');
    if (passphraseFile !== undefined) {
      readPassphrase(passphraseFile);
      if (!statSync(passphraseFile).isFile())
        throw refuse(`${passphraseFile} is read for each backup: name a regular file`);
    }
    if (!secretsKeptElsewhere) assertRestorable(data, passphraseFile);
    const keptSecretSha256 = secretsKeptElsewhere ? hashNewestSecret(data) : undefined;
    withFileErrors(`save backups in ${directory}`, () => {
      mkdirSync(directory, { recursive: true, mode: 0o700 });
      accessSync(directory, constants.W_OK);
    });
    const paths = {
      directory: resolve(directory),
      passphraseFile: passphraseFile && resolve(passphraseFile),
    };
    withFileErrors(`write to ${data.path}`, () =>
      data.write(SCHEDULE_FILE, { ...paths, everySeconds, keep, keptSecretSha256 }),
    );
  } else if (
    (options.every ?? options.keep ?? passphraseFile ?? secretsKeptElsewhere) !== undefined
  )
    throw refuse('name the directory for the backups');
  const current = readSchedule(data);
  const text = current
    ? `a backup every ${current.everySeconds / 60} minutes in ${current.directory}; the newest ${current.keep} are kept`
    : 'no backups are scheduled on this host';
  print(platform, options, text, current ?? null);
  const problem = explainUnrestorable(data);
  if (problem !== undefined) platform.stderr.write(`mesozoo: warning: ${problem}\n`);
}

function printManifest(platform: Platform, options: Options, title: string, manifest: Manifest) {
  const { secrets, ...shown } = manifest;
  const details = formatPairs([
    ['taken', `${formatLocalTime(shown.createdAtMs)} by mesozoo ${shown.version}`],
    ['cluster', shown.clusterId],
    ['tree', `${shown.znodes} znodes at zxid ${shown.zxid}`],
    ['history', `${Math.ceil(shown.historyBytes / 1024)} KiB`],
    ['sources', `${Math.ceil((shown.sourcesBytes ?? 0) / 1024)} KiB`],
    ['secrets', secrets === undefined ? 'left out' : 'encrypted'],
  ]);
  print(platform, options, `${title}\n${details.trimEnd()}`, { ...shown, hasSecrets: !!secrets });
}

function print({ stdout }: Platform, { json }: Options, text: string, value: unknown): void {
  stdout.write(`${json ? JSON.stringify(value) : text}\n`);
}
