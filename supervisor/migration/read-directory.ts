/** Rebuilds the state of a ZooKeeper server from its files, without changing them. */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { StateImage } from '#actors/coord/znodes/image.ts';
import { isProtected } from '#actors/coord/znodes/store/tree.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { withFileErrors } from '../backup/file-errors.ts';
import { replayLog } from './log-file.ts';
import { badData, RecordStream } from './record-stream.ts';
import { hasExportHeader, readSnapshot } from './snapshot-file.ts';
import { formatZxid, startNextEpoch, ZooKeeperState, ZXIDS_PER_EPOCH } from './zookeeper-state.ts';

export const VERSION_DIRECTORY = 'version-2';
/** Leaves room for new zxids below 2^53. */
const ZXID_MAX = 2 ** 53 - 2 ** 48;
const REMEDY = 'use the complete files of another server';

export interface ReadOptions {
  /** ZooKeeper's `dataLogDir`. */
  readonly logDir?: string | undefined;
  /** Accepts a directory that has only snapshots. */
  readonly allowNoLog?: boolean | undefined;
  /** Subtrees to leave out. */
  readonly exclude?: readonly string[] | undefined;
  warn(text: string): void;
  /** `fraction` goes from 0 to 1 for each file. */
  onProgress?(path: string, fraction: number): void;
}

interface DataFile {
  readonly path: string;
  /** A log's first transaction, or the last one before a snapshot began. */
  readonly zxid: number;
}

/**
 * `lastZxid` is ZooKeeper's last transaction, and the image's zxid is in a later epoch. Rejects with
 * BAD_ARGUMENT, BAD_ZOOKEEPER_DATA, and the errors of `node:fs`.
 */
export async function readZooKeeperDirectory(
  dataDir: string,
  options: ReadOptions,
): Promise<{ image: StateImage; lastZxid: number }> {
  const { logDir = dataDir, exclude = [], warn } = options;
  // Not validatePath: a path may be excluded because it is too long.
  for (const path of exclude)
    if (isProtected(path) || !/^(\/[^/]+)+$/.test(path))
      throw new MesozooError(
        'BAD_ARGUMENT',
        `cannot exclude ${path}: name a path like /a/b that is not built in`,
      );
  const snapshots = listFiles(dataDir, /^snapshot\.([0-9a-f]+)(\.gz|\.snappy)?$/);
  const logs = listFiles(logDir, /^log\.([0-9a-f]+)$/);
  if (logs.length === 0 && snapshots.length === 0)
    throw badData(`${dataDir} has no snapshot and no log: name the dataDir of zoo.cfg`);
  if (logs.length === 0 && !options.allowNoLog && !(await isUnusedExport(snapshots[0]!, options)))
    throw badData(
      `${logDir} has no transaction log: name the dataLogDir of zoo.cfg with --log-dir, or use --allow-no-log if nothing was written after the snapshot`,
    );
  const restored = await readNewestSnapshot(snapshots, options);
  // Without a snapshot, the log must begin with the very first transaction: zxid 1 on a standalone
  // server, or the first one of epoch 1 in an ensemble.
  if (restored === undefined && ![1, ZXIDS_PER_EPOCH + 1].includes(logs[0]?.zxid ?? 0))
    throw badData(`${dataDir} has no intact snapshot, and no log from the beginning: ${REMEDY}`);
  const state = restored ?? new ZooKeeperState(0);
  const first = logs.findLastIndex(({ zxid }) => zxid <= state.zxid + 1);
  for (const { path } of logs.slice(Math.max(0, first))) {
    const result = await readFile(path, options, (stream) => replayLog(stream, state));
    if (result instanceof MesozooError)
      throw badData(`${path} is unusable (${result.message}): ${REMEDY}`);
    if (result.isTorn) warn(`${path} ends with an incomplete record, which is ignored`);
  }
  const lastZxid = state.zxid;
  // An epoch's first zxid is no transaction.
  const named = snapshots.map(({ zxid }) => zxid).filter((zxid) => zxid % ZXIDS_PER_EPOCH !== 0);
  const expected = Math.max(state.fuzzyZxid, named.at(-1) ?? 0);
  if (lastZxid < expected)
    throw badData(
      `the log in ${logDir} ends at ${formatZxid(lastZxid)}, but a snapshot has seen ${formatZxid(expected)}: ${REMEDY}`,
    );
  const zxid = startNextEpoch(Math.max(lastZxid, readEpoch(dataDir) * ZXIDS_PER_EPOCH));
  if (zxid > ZXID_MAX)
    throw badData(
      `the zxids in ${dataDir} exceed ${formatZxid(ZXID_MAX)}: copy the znodes with a client instead`,
    );
  return { image: state.finish(zxid, exclude, warn), lastZxid };
}

/**
 * Once ZooKeeper has run on an export, there may be a log elsewhere. But a standalone server
 * rewrites the snapshot at its start, and a member of an ensemble adds its epoch files.
 */
async function isUnusedExport({ path }: DataFile, { warn }: ReadOptions): Promise<boolean> {
  if (readdirSync(dirname(path)).length > 1) return false;
  return (await readFile(path, { warn }, hasExportHeader)) === true;
}

async function readNewestSnapshot(snapshots: readonly DataFile[], options: ReadOptions) {
  for (const { path, zxid } of snapshots.toReversed()) {
    const state = new ZooKeeperState(zxid);
    const result = await readFile(path, options, (stream) => readSnapshot(stream, state));
    if (!(result instanceof MesozooError)) return state;
    options.warn(`${path} is skipped, because ${result.message}`);
  }
  return undefined;
}

/** Resolves with the error if the file's content is bad. */
async function readFile<Result>(
  path: string,
  { onProgress }: ReadOptions,
  read: (stream: RecordStream) => Promise<Result>,
): Promise<Result | MesozooError> {
  const { size } = statSync(path);
  let doneBytes = 0;
  const stream = new RecordStream(path, (bytes) => {
    doneBytes += bytes;
    onProgress?.(path, Math.min(1, doneBytes / size));
  });
  try {
    return await read(stream);
  } catch (error) {
    if (error instanceof MesozooError) return error;
    throw error;
  } finally {
    await stream.close();
  }
}

/** Clients see a new leader's epoch before it has logged anything. A standalone server has none. */
function readEpoch(dataDir: string): number {
  const path = join(findVersionDirectory(dataDir), 'acceptedEpoch');
  const text = existsSync(path) ? readFileSync(path, 'utf8').trim() : '0';
  if (!/^\d+$/.test(text)) throw badData(`${path} is not a number: ${REMEDY}`);
  return Number(text);
}

function findVersionDirectory(directory: string): string {
  const nested = join(directory, VERSION_DIRECTORY);
  return existsSync(nested) ? nested : directory;
}

/** Ascending by zxid. */
function listFiles(parent: string, pattern: RegExp): DataFile[] {
  const directory = findVersionDirectory(parent);
  return withFileErrors(`read ${directory}`, () => readdirSync(directory))
    .flatMap((name) => {
      const digits = pattern.exec(name)?.[1];
      return digits ? [{ path: join(directory, name), zxid: Number.parseInt(digits, 16) }] : [];
    })
    .sort((one, other) => one.zxid - other.zxid);
}
