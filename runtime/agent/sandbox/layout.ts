/**
 * Where the files of a sandbox are (docs/design/agents.md#sandboxes). Its work directory belongs to
 * the command: it is the working directory, and holds stdout and stderr. Each launch is a *run*,
 * whose records the command cannot access (runs.ts). A second run exists only if the first was
 * interrupted before it started anything. Paths are below the directory of all sandboxes:
 *
 * |             | compact              | full                 |
 * | ----------- | -------------------- | -------------------- |
 * | work        | `work/NAME`          | `NAME/work`          |
 * | a run       | `.runs/NAME`         | `NAME/run.N`         |
 * | its records | `.runs/NAME@started` | `NAME/run.N/started` |
 * | TMPDIR      | `.tmp/NAME`          | `NAME/tmp`           |
 *
 * The full layout is for a command that needs more files of the agent (input, a container, fetched
 * URIs, a second run). In both, `sandbox` is the path that ends in NAME. Paths are concatenated,
 * because `join` normalizes them character by character.
 */
import { existsSync, lstatSync, mkdirSync, readdirSync, rmSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import { makeTraversable } from '../../storage/traversable.ts';

const [WORK, RUNS, TEMPORARY] = ['work', '.runs', '.tmp'];
const COMPACT_RECORDS = [
  'started',
  'result',
  'exit',
  'grace',
  'signalled',
  'unaffected',
  'stop',
  'execs',
];

/** A command of the agent's own account can create anything beside its compact work directory. */
export function isSandboxName(name: string): boolean {
  return name !== WORK && /^[A-Za-z0-9][A-Za-z0-9._-]{0,200}$/.test(name);
}

export function getWorkDirectory(sandbox: string): string {
  const compact = getShared(sandbox, WORK);
  return existsSync(compact) ? compact : getFullWork(sandbox);
}

export function getFullWork(sandbox: string): string {
  return `${sandbox}/${WORK}`;
}

/** Returns the runs of a sandbox, latest first. */
export function listRuns(sandbox: string): string[] {
  const runs = list(sandbox)
    .filter((name) => name.startsWith('run.'))
    .map((name) => `${sandbox}/${name}`)
    .sort((a, b) => getRunNumber(b) - getRunNumber(a));
  const compact = getShared(sandbox, RUNS);
  const hasCompact =
    existsSync(getShared(sandbox, WORK)) ||
    lstatSync(getRecordPath(compact, 'started'), { throwIfNoEntry: false }) !== undefined;
  return hasCompact ? [...runs, compact] : runs;
}

/**
 * Creates the next run, and the sandbox if it is missing. `discard` must remove a directory at once.
 */
export function createRun(
  sandbox: string,
  mayBeCompact: boolean,
  discard: (directory: string) => void,
): string {
  const [last] = listRuns(sandbox);
  const compactWork = getShared(sandbox, WORK);
  if (mayBeCompact && last === undefined && !existsSync(sandbox)) {
    createCompact(compactWork, dirname(sandbox));
    return getShared(sandbox, RUNS);
  }
  const run = `${sandbox}/run.${last === undefined ? 1 : getRunNumber(last) + 1}`;
  makeTraversable(sandbox);
  mkdirSync(run, { mode: 0o700 });
  mkdirSync(getFullWork(sandbox), { recursive: true, mode: 0o700 });
  // The interrupted run may have been compact, and `getWorkDirectory` would prefer its directory.
  if (last !== undefined) discard(compactWork);
  return run;
}

/** Returns the directories that count as the sandbox's disk usage. */
export function listDirectories(sandbox: string): string[] {
  const [work, temporary] = [getShared(sandbox, WORK), getShared(sandbox, TEMPORARY)];
  if (!existsSync(work)) return [sandbox];
  return existsSync(temporary) ? [work, temporary] : [work];
}

export function removeSandbox(sandbox: string, discard: (directory: string) => void): void {
  const [work, run] = [getShared(sandbox, WORK), getShared(sandbox, RUNS)];
  for (const directory of [sandbox, work, getTemporaryOfRun(run)]) discard(directory);
  const records = [
    ...COMPACT_RECORDS.map((name) => getRecordPath(run, name)),
    ...['stdout', 'stderr'].map((stream) => getDroppedRecordPath(`${work}/${stream}`)),
  ];
  // A directory that could not be removed, as on a read-only disk, keeps its fence (runs.ts).
  if (existsSync(work)) return;
  for (const record of records) rmSync(record, { force: true, recursive: true });
}

/** Returns the names of all sandboxes, oldest first. */
export function listSandboxes(root: string): readonly string[] {
  const names = new Set([
    ...list(root),
    ...list(`${root}/${WORK}`),
    ...list(`${root}/${RUNS}`).map((record) => record.split('@')[0]!),
  ]);
  const getModifiedAtMs = (path: string) => lstatSync(path, { throwIfNoEntry: false })?.mtimeMs;
  return [...names]
    .filter(isSandboxName)
    .map((name) => ({
      name,
      atMs: getModifiedAtMs(`${root}/${WORK}/${name}`) ?? getModifiedAtMs(`${root}/${name}`) ?? 0,
    }))
    .sort((a, b) => a.atMs - b.atMs)
    .map(({ name }) => name);
}

export function getRecordPath(run: string, name: string): string {
  return `${run}${isCompact(run) ? '@' : '/'}${name}`;
}

/**
 * Returns the path of the link in which rotator.pl records what it has dropped of an output file.
 * It is not among the run's records, because the command's account must be able to read it.
 */
export function getDroppedRecordPath(outputFile: string): string {
  const [work, name] = [dirname(outputFile), `${basename(outputFile)}.dropped`];
  return basename(work) === WORK ? `${dirname(work)}/${name}` : `${work}@${name}`;
}

export function getSandboxOfRun(run: string): string {
  return isCompact(run) ? `${dirname(dirname(run))}/${basename(run)}` : dirname(run);
}

export function getWorkOfRun(run: string): string {
  const sandbox = getSandboxOfRun(run);
  return isCompact(run) ? getShared(sandbox, WORK) : getFullWork(sandbox);
}

export function getTemporaryOfRun(run: string): string {
  const sandbox = getSandboxOfRun(run);
  return isCompact(run) ? getShared(sandbox, TEMPORARY) : `${sandbox}/tmp${getRunSuffix(run)}`;
}

/** Returns the name of a run's cgroups. The prefix avoids collisions with control files. */
export function getCgroupName(run: string): string {
  return `task-${basename(getSandboxOfRun(run))}${getRunSuffix(run)}`;
}

export function getRunOfCgroup(root: string, name: string): string {
  const [sandbox, number = 1] = name.slice('task-'.length).split('@');
  const found = listRuns(`${root}/${sandbox}`).find((run) => getCgroupName(run) === name);
  // A cgroup can outlast its sandbox. The path then does not exist, but still gives the cgroup's
  // name.
  return found ?? `${root}/${sandbox}/run.${number}`;
}

function list(directory: string): string[] {
  return existsSync(directory) ? readdirSync(directory) : [];
}

function isCompact(run: string): boolean {
  return run.endsWith(`/${RUNS}`, run.lastIndexOf('/'));
}

function createCompact(work: string, root: string): void {
  try {
    mkdirSync(work, { mode: 0o700 });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    // The shared directories are missing at the first launch, or if somebody has deleted them.
    makeTraversable(root);
    mkdirSync(`${root}/${RUNS}`, { recursive: true, mode: 0o700 });
    for (const shared of [TEMPORARY, WORK]) makeTraversable(`${root}/${shared}`);
    mkdirSync(work, { mode: 0o700 });
  }
}

/** Makes a run's names unique: the wrapper of an earlier run may still be active, and removes its own. */
function getRunSuffix(run: string): string {
  const number = getRunNumber(run);
  return number === 1 ? '' : `@${number}`;
}

function getRunNumber(run: string): number {
  return isCompact(run) ? 1 : Number(run.slice(run.lastIndexOf('.') + 1));
}

function getShared(sandbox: string, directory: string): string {
  const slash = sandbox.lastIndexOf('/');
  return `${sandbox.slice(0, slash)}/${directory}${sandbox.slice(slash)}`;
}
