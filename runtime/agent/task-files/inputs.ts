/** Fetches the artifacts of an attempt's dependencies from the agents that store them. */
import { createHash, hash } from 'node:crypto';
import {
  createReadStream,
  existsSync,
  lchownSync,
  linkSync,
  mkdirSync,
  readdirSync,
  writeFileSync,
} from 'node:fs';
import { lchown, mkdir, readdir, rename, rm } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Inputs } from '#actors/ports/task-files.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { IndexSet } from '#protocol/tasks/arrays/index-ranges.ts';
import {
  type ArtifactFile,
  type ArtifactSet,
  type FileAccess,
  type InputSource,
  isBelow,
} from '#protocol/tasks/spec/task-files.ts';
import { toFileError } from '../file-readers/file-errors.ts';
import { removeDirectories } from '../host/remove-directories.ts';
import type { User } from '../host/users.ts';
import { download, groupIntoBatches, readBatch, toCopyMode } from './chunks.ts';
import { type FileRequester, forEachConcurrently } from './client.ts';

const CONCURRENCY = 4;
const SLICE_ITEMS = 100;
/**
 * The directory's suffix while it is being filled. Until then it is closed to the task's account,
 * which could plant links.
 */
export const PARTIAL_SUFFIX = '.part';

export interface InputFetchOptions {
  readonly sources: AsyncIterable<InputSource>;
  readonly connect: (agent: FileAccess) => FileRequester;
  /** The owner of the fetched files; undefined for the agent's own account. */
  readonly user: User | undefined;
}

interface RemoteSet extends ArtifactSet {
  readonly request: FileRequester;
}

/** For each relative path: the only file with that path, or a conflict, or a directory. */
type Claims = Map<string, { readonly file: string } | 'several' | 'directory'>;

/** Rejects with a MesozooError that names the dependency. */
export async function fetchInputs(directory: string, options: InputFetchOptions): Promise<Inputs> {
  // Discard what a crash just before the launch left: it was not synced, and the account had access
  // to it.
  const leftover = existsSync(directory) ? await removeDirectories([directory]) : undefined;
  if (leftover !== undefined) throw new MesozooError('NO_FILE', leftover);
  await fill(directory + PARTIAL_SUFFIX, options);
  await rename(directory + PARTIAL_SUFFIX, directory);
  const { user } = options;
  if (user !== undefined) await lchown(directory, user.uid, user.gid);
  return getInputPaths(directory);
}

/** `root` is the directory of all inputs. */
export function listAttemptsWithInputs(root: string): Set<string> {
  return new Set(readdirSync(root).map((name) => basename(name, PARTIAL_SUFFIX)));
}

async function fill(staging: string, { sources, connect, user }: InputFetchOptions): Promise<void> {
  const { byTask, merged } = getInputPaths(staging);
  await mkdir(byTask, { recursive: true, mode: 0o700 });
  const claims: Claims = new Map();
  let remaining: number = limits.inputFilesPerTask;
  const count = ({ files, directories }: ArtifactSet) => {
    remaining -= files.length + directories.length;
    if (remaining < 0)
      throw new MesozooError(
        'NO_FILE',
        `a task can receive at most ${limits.inputFilesPerTask} files; gather them in several steps`,
      );
  };
  for await (const source of sources)
    try {
      await forEachConcurrently(await findSets(source, connect, count), CONCURRENCY, (set) =>
        fetchSet(set, join(byTask, source.name, source.byIndex ? String(set.index) : ''), claims),
      );
    } catch (error) {
      throw toFileError(error, `the files of ${source.name} (${source.taskId}) cannot be fetched`);
    }
  await merge(claims, merged);
  if (user !== undefined)
    await forEachInSlices(await readdir(staging, { recursive: true }), (path) =>
      lchownSync(join(staging, path), user.uid, user.gid),
    );
}

function getInputPaths(directory: string): Inputs {
  return { byTask: join(directory, 'by-task'), merged: join(directory, 'merged') };
}

/**
 * Finds one artifact set per index, or throws: a reduce step over incomplete input would silently
 * give a wrong result.
 */
async function findSets(
  source: InputSource,
  connect: InputFetchOptions['connect'],
  count: (set: ArtifactSet) => void,
): Promise<RemoteSet[]> {
  const indices = IndexSet.parse(source.indices);
  const found = new Map<number, RemoteSet>();
  const last = [...indices.ranges()].at(-1)![1];
  await forEachConcurrently(source.agents, CONCURRENCY, async (agent) => {
    const request = connect(agent);
    for (let first = [...indices.ranges()][0]![0]; ;) {
      const { sets, more } = await request({ do: 'listArtifacts', first, last });
      for (const set of sets) {
        // A task that has run more than once may have left a set on several agents. The latest
        // wins.
        if (!indices.has(set.index) || (found.get(set.index)?.stagedAtMs ?? -1) > set.stagedAtMs)
          continue;
        count(set);
        found.set(set.index, { ...set, request });
      }
      if (!more) return;
      first = sets.at(-1)!.index + 1;
    }
  });
  for (const index of indices)
    if (!found.has(index))
      throw new MesozooError(
        'NO_FILE',
        `${source.byIndex ? `those of element ${index}` : 'they'} are no longer stored; run the dependency again`,
      );
  return [...found.values()];
}

async function fetchSet(set: RemoteSet, directory: string, claims: Claims): Promise<void> {
  const below = (path: string) => {
    if (!isBelow(path)) throw new MesozooError('NO_FILE', `${path} is not a valid artifact path`);
    return join(directory, path);
  };
  for (const path of set.directories) {
    await mkdir(below(path), { recursive: true });
    claims.set(path, (claims.get(path) ?? 'directory') === 'directory' ? 'directory' : 'several');
  }
  const { request, index } = set;
  for (const batch of groupIntoBatches(set.files)) {
    const sha256s = batch.map(({ sha256 }) => sha256);
    const contents = await readBatch(batch, () => request({ do: 'readArtifacts', index, sha256s }));
    for (const parent of new Set(batch.map(({ path }) => dirname(below(path)))))
      await mkdir(parent, { recursive: true });
    for (const [at, artifact] of batch.entries()) {
      const [file, data] = [below(artifact.path), contents[at]?.data];
      if (data !== undefined && hash('sha256', data) === artifact.sha256)
        writeFileSync(file, data, { mode: toCopyMode(artifact.mode) });
      // A resumed file may have been torn by a crash, so retry once from the start.
      else if (!(await fetchFile(set, artifact, file)) && !(await fetchFile(set, artifact, file)))
        throw new MesozooError(
          'NO_FILE',
          `${artifact.path} is damaged (wrong checksum); run it again`,
        );
      claims.set(artifact.path, claims.has(artifact.path) ? 'several' : { file });
    }
  }
}

/** Returns whether the checksum matches; otherwise the file is removed. */
async function fetchFile(
  { request, index }: RemoteSet,
  artifact: ArtifactFile,
  file: string,
): Promise<boolean> {
  const { sha256 } = artifact;
  await download(file, artifact, (offset, length) =>
    request({ do: 'readArtifact', index, sha256, offset, length }),
  );
  const digest = createHash('sha256');
  for await (const chunk of createReadStream(file)) digest.update(chunk as Buffer);
  if (digest.digest('hex') === sha256) return true;
  await rm(file);
  return false;
}

async function merge(claims: Claims, merged: string): Promise<void> {
  await rm(merged, { recursive: true, force: true });
  await mkdir(merged);
  await forEachInSlices(claims, ([path, claim]) => {
    // Every sandbox already has stdout and stderr.
    if (claim === 'several' || /^std(out|err)(\/|$)/.test(path)) return;
    const target = join(merged, path);
    try {
      mkdirSync(claim === 'directory' ? target : dirname(target), { recursive: true });
      if (claim !== 'directory') linkSync(claim.file, target);
    } catch (error) {
      // One dependency's file has the name of another's directory.
      if (!['EEXIST', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
    }
  });
}

/** Blocking calls cost a fraction of those in the thread pool. The agent runs between the slices. */
async function forEachInSlices<Item>(
  items: Iterable<Item>,
  act: (item: Item) => void,
): Promise<void> {
  let count = 0;
  for (const item of items) {
    act(item);
    if (++count % SLICE_ITEMS === 0) await nextTurn();
  }
}
