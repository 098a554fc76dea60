/**
 * `npm run record -- release [VERSION]`, as root: writes the missing recordings of this checkout, or
 * of an earlier release from Git. recordings.ts describes them.
 */
import { copyFileSync, existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { isOlderRelease, releaseVersion } from '#runtime/process/version.ts';
import { buildEarlierRelease, EARLIER_RELEASES, installCheckout } from './build.ts';
import { freezeInArray, listBusyTasks, startBusyTasks } from './busy-tasks.ts';
import { COMPOSE_STOP, COMPOSE_UP, CREATE_VOLUMES, MAINTENANCE } from './compose.ts';
import { type Contents, createContents, isSince, toTag, waitForServices } from './contents.ts';
import { IsolatedHost, PASSPHRASE, UP } from './host.ts';
import { LIST_SETTINGS, runCommands, takeListing } from './listing.ts';
import {
  getRecordingPath,
  type Kind,
  RECORDED_FILE,
  type Recorded,
  unpackRecording,
} from './recordings.ts';

/** Leaves some ended tasks in the tree, and moves the others to the history. */
const START = `MESOZOO_ENDED_TASKS_IN_TREE=3 ${UP} --masters 1`;
/** Logs, sockets, and the file that reserves disk space. */
const LEFT_OUT = ['logs', 'proxy.log', '*.sock', 'reserve'].map((name) => `--exclude='${name}'`);
const SUPERVISED = { command: 'mesozoo', stop: 'mesozoo down', files: '.mesozoo' };
const COMPOSE = { command: MAINTENANCE, stop: COMPOSE_STOP, files: 'volumes' };

const release = process.argv[2] ?? releaseVersion;
const earlier = EARLIER_RELEASES.find((each) => each === release);
const previous = EARLIER_RELEASES.findLast((each) => isOlderRelease(each, release));
/** Earlier releases keep no options of `up`. */
const hasSettings = isSince('1.3.0', release);
const agents = hasSettings ? 2 : 1;

if (process.getuid?.() !== 0) refuse('a recording needs namespaces: run this as root');
if (earlier === undefined && (release !== releaseVersion || !release.endsWith('.0')))
  refuse(
    `${release} is no minor release: name one of ${EARLIER_RELEASES.join(', ')}, or set the version in package.json`,
  );

const work = mkdtempSync(join(tmpdir(), 'mesozoo-record-'));
process.on('exit', () => rmSync(work, { recursive: true, force: true }));
const installation = earlier
  ? (await buildEarlierRelease(earlier)).installation
  : await installCheckout(work);
await Promise.all([
  recordIfMissing('stopped', recordNewCluster).then(() => recordIfMissing('killed', recordKilled)),
  recordIfMissing('compose', recordCompose),
  previous && recordIfMissing('unfinalized', recordUpgrade),
]);

async function recordIfMissing(
  kind: Kind,
  record: (host: IsolatedHost) => Promise<void>,
): Promise<void> {
  const path = getRecordingPath(release, kind);
  if (existsSync(path)) return console.log(`kept ${path}`);
  const host = new IsolatedHost();
  try {
    await host.boot(installation);
    await record(host);
  } catch (error) {
    console.error(`could not record ${path}:`, error);
    process.exitCode = 1;
  } finally {
    await host.close();
  }
}

async function recordNewCluster(host: IsolatedHost): Promise<void> {
  const contents = { release, clusterVersion: release, hasLogins: true };
  // Release 1.5 has deleted the spelling `auto`, and must still read it.
  const access = isSince('1.5.0', release) ? '--zookeeper-accounts nobody' : '--anonymous auto';
  const settings = hasSettings ? `--agents ${agents} --attributes rack:r1 ${access}` : '';
  // Without .mesozoo, a package that runs as root would keep its data in /var/lib.
  await host.run(`mkdir -m 711 .mesozoo; ${START} --coords 1 ${settings}`);
  await createContents(host.run, contents);
  await recordStop(host, SUPERVISED, [contents], 'backup', 'stopped');
}

async function recordKilled(host: IsolatedHost): Promise<void> {
  const { run } = host;
  const { contents } = unpackRecording(release, 'stopped', host.directory);
  // A recovery writes a snapshot, which a coord does only after 64 MiB of log.
  await run(`mesozoo recover --yes; rm -r .mesozoo/replaced-*; ${START}`);
  if (isSince('1.5.0', release)) await run('mesozoo release --cause restore');
  await waitForServices(run);
  const listing = await takeListing(run, contents);
  await startBusyTasks([run], agents);
  await freezeInArray(run, toTag(release));
  const busyTasks = await listBusyTasks(run);
  if (!busyTasks.some(({ attempt, endedAtMs }) => !endedAtMs && attempt?.attemptId.endsWith('p')))
    throw new Error('no task was prefetched: record again, when the host is less busy');
  await host.boot(installation);
  await save(host, 'killed', SUPERVISED.files, { contents, listing, busyTasks });
}

async function recordCompose(host: IsolatedHost): Promise<void> {
  const contents = { release, clusterVersion: release, hasLogins: false };
  await host.run(`${CREATE_VOLUMES}; ${COMPOSE_UP}`);
  await createContents(host.run, contents);
  await recordStop(host, COMPOSE, [contents], 'compose-backup', 'compose');
}

/** Continues the previous release's unfinalized cluster, or the first release's only one. */
async function recordUpgrade(host: IsolatedHost): Promise<void> {
  const from = previous!;
  const isFirst = from === EARLIER_RELEASES[0];
  const old = unpackRecording(from, isFirst ? 'stopped' : 'unfinalized', host.directory).contents;
  if (!isFirst) {
    await host.boot((await buildEarlierRelease(from)).installation);
    await host.run(`${START}; mesozoo upgrade finalize; mesozoo down`);
    await host.boot(installation);
  }
  const added = { release, clusterVersion: from, hasLogins: true };
  await host.run(START);
  await createContents(host.run, added);
  await recordStop(host, SUPERVISED, [...old, added], 'unfinalized-backup', 'unfinalized');
}

async function recordStop(
  host: IsolatedHost,
  { command, stop, files }: typeof SUPERVISED,
  contents: readonly Contents[],
  backup: Kind,
  stopped: Kind,
): Promise<void> {
  await waitForServices(host.run);
  const listing = await takeListing(host.run, contents);
  const isSupervised = files === SUPERVISED.files;
  const settings = hasSettings && isSupervised ? await runCommands(host.run, [LIST_SETTINGS]) : {};
  await host.run(`echo only for this recording >passphrase
    ${command} backup save backup ${PASSPHRASE}
    ${stop}`);
  await save(host, backup, 'backup passphrase', { contents, listing });
  await save(host, stopped, files, { contents, listing: { ...listing, ...settings } });
}

async function save(
  host: IsolatedHost,
  kind: Kind,
  files: string,
  recorded: Recorded,
): Promise<void> {
  const path = getRecordingPath(release, kind);
  writeFileSync(join(host.directory, RECORDED_FILE), JSON.stringify(recorded));
  await host.run(`tar -c --numeric-owner --sort=name -I 'gzip -9n' -f recording.tgz \
    ${LEFT_OUT.join(' ')} ${files} ${RECORDED_FILE}`);
  mkdirSync(dirname(path), { recursive: true });
  copyFileSync(join(host.directory, 'recording.tgz'), path);
  console.log(`wrote ${path}`);
}

function refuse(message: string): never {
  console.error(message);
  process.exit(2);
}
