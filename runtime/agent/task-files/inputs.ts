/** Fetches what the dependencies of one attempt have made, from the agents that keep it. */
import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { lchown, link, mkdir, readdir, rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { Inputs } from '../../../actors/ports/task-files.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { limits } from '../../../protocol/core/limits.ts';
import { IndexSet } from '../../../protocol/tasks/arrays/index-ranges.ts';
import {
  type FileAccess,
  type InputSource,
  isBelow,
  type MadeFile,
  type MadeSet,
} from '../../../protocol/tasks/spec/task-files.ts';
import type { User } from '../processes/linux/users.ts';
import { type AskFiles, download, forEach } from './client.ts';
import { fileError } from './failures.ts';

const AT_ONCE = 4;
/** Of the directory while it is filled: until then it is closed to the task's account, which could plant links. */
export const UNFINISHED = '.part';

export interface Fetching {
  readonly sources: AsyncIterable<InputSource>;
  readonly reach: (agent: FileAccess) => AskFiles;
  /** Whose the files become; undefined: the agent's. */
  readonly user: User | undefined;
}

interface Found extends MadeSet {
  readonly ask: AskFiles;
}

/** By path: where the one file of this path lies, or that there are several. */
type Claims = Map<string, { readonly file: string } | 'several' | 'directory'>;

/** Rejects with MesozooError, whose message names the dependency. */
export async function fetchInputs(directory: string, fetching: Fetching): Promise<Inputs> {
  // Left by a crash right before the launch: nothing in it was synced, and it was open to the account.
  await rm(directory, { recursive: true, force: true });
  await fill(directory + UNFINISHED, fetching);
  await rename(directory + UNFINISHED, directory);
  const { user } = fetching;
  if (user !== undefined) await lchown(directory, user.uid, user.gid);
  return inputsIn(directory);
}

async function fill(draft: string, { sources, reach, user }: Fetching): Promise<void> {
  const { byTask, merged } = inputsIn(draft);
  await mkdir(byTask, { recursive: true, mode: 0o700 });
  const claims: Claims = new Map();
  let room: number = limits.inputFilesPerTask;
  const count = ({ files, directories }: MadeSet) => {
    room -= files.length + directories.length;
    if (room < 0)
      throw new MesozooError(
        'NO_FILE',
        `a task gets ${limits.inputFilesPerTask} files at most; gather them in several steps`,
      );
  };
  for await (const source of sources)
    try {
      await forEach(await findSets(source, reach, count), AT_ONCE, (set) =>
        fetchSet(set, join(byTask, source.name, source.byIndex ? String(set.index) : ''), claims),
      );
    } catch (error) {
      throw fileError(error, `the files of ${source.name} (${source.taskId}) cannot be fetched`);
    }
  await merge(claims, merged);
  if (user !== undefined)
    for (const path of await readdir(draft, { recursive: true }))
      await lchown(join(draft, path), user.uid, user.gid);
}

function inputsIn(directory: string): Inputs {
  return { byTask: join(directory, 'by-task'), merged: join(directory, 'merged') };
}

/** One for each index, or it throws: a reduce over most of its parts would be wrong without a sign. */
async function findSets(
  source: InputSource,
  reach: Fetching['reach'],
  count: (set: MadeSet) => void,
): Promise<Found[]> {
  const wanted = IndexSet.parse(source.indices);
  const found = new Map<number, Found>();
  const last = [...wanted.ranges()].at(-1)![1];
  await forEach(source.agents, AT_ONCE, async (agent) => {
    const ask = reach(agent);
    for (let first = [...wanted.ranges()][0]![0]; ; ) {
      const { sets, more } = await ask({ do: 'listMade', first, last });
      for (const set of sets) {
        if (!wanted.has(set.index) || (found.get(set.index)?.stagedAtMs ?? -1) > set.stagedAtMs)
          continue;
        count(set);
        found.set(set.index, { ...set, ask });
      }
      if (!more) return;
      first = sets.at(-1)!.index + 1;
    }
  });
  for (const index of wanted)
    if (!found.has(index))
      throw new MesozooError(
        'NO_FILE',
        `${source.byIndex ? `those of element ${index}` : 'they'} are not kept any more; run it again`,
      );
  return [...found.values()];
}

async function fetchSet(set: Found, directory: string, claims: Claims): Promise<void> {
  const below = (path: string) => {
    if (!isBelow(path))
      throw new MesozooError('NO_FILE', `${path} is no path that a task can make`);
    return join(directory, path);
  };
  for (const path of set.directories) {
    await mkdir(below(path), { recursive: true });
    claims.set(path, (claims.get(path) ?? 'directory') === 'directory' ? 'directory' : 'several');
  }
  for (const made of set.files) {
    const file = below(made.path);
    await mkdir(dirname(file), { recursive: true });
    // What was there before may have been torn by a crash: then once more, from its beginning.
    if (!(await fetchFile(set, made, file)) && !(await fetchFile(set, made, file)))
      throw new MesozooError('NO_FILE', `${made.path} is damaged (wrong checksum); run it again`);
    claims.set(made.path, claims.has(made.path) ? 'several' : { file });
  }
}

/** Says whether it has its checksum; else it is removed. */
async function fetchFile({ ask, index }: Found, made: MadeFile, file: string): Promise<boolean> {
  const { sha256 } = made;
  await download(file, made, (offset, length) =>
    ask({ do: 'readMade', index, sha256, offset, length }),
  );
  const hash = createHash('sha256');
  for await (const chunk of createReadStream(file)) hash.update(chunk as Buffer);
  if (hash.digest('hex') === sha256) return true;
  await rm(file);
  return false;
}

async function merge(claims: Claims, merged: string): Promise<void> {
  await rm(merged, { recursive: true, force: true });
  await mkdir(merged);
  for (const [path, claim] of claims) {
    // A sandbox has these two already.
    if (claim === 'several' || /^std(out|err)(\/|$)/.test(path)) continue;
    const place = join(merged, path);
    try {
      await mkdir(claim === 'directory' ? place : dirname(place), { recursive: true });
      if (claim !== 'directory') await link(claim.file, place);
    } catch (error) {
      // The file of one has the name of another's directory.
      if (!['EEXIST', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
    }
  }
}
