/**
 * Implements `submit --get`. A result is downloaded whole into a temporary directory, and only then
 * moved to its place. It never replaces a local file that has changed since the submission.
 */
import {
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
} from 'node:fs';
import { basename, dirname, join, parse, relative } from 'node:path';
import type { MesozooError } from '#protocol/core/errors.ts';
import { finalTaskStates } from '#protocol/tasks/task-states.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { formatTaskNumber } from '#protocol/tasks/text/task-label.ts';
import { toFileError } from '#runtime/agent/file-readers/file-errors.ts';
import { forEachConcurrently } from '#runtime/agent/task-files/client.ts';
import { tryRead } from '#runtime/basics/try-read.ts';
import type { Context } from '../../core/context.ts';
import { signalToExitCode } from '../../core/exit-codes.ts';
import { sanitize } from '../../format/sanitize.ts';
import { toStamp } from '../../sources/hash-cache.ts';
import { hashChunks, type Snapshot } from '../../sources/snapshot.ts';
import { listTasks } from '../lookup.ts';
import { openTaskDirectory } from '../task-directory.ts';
import { copyTo, type Source } from './copy.ts';

const CONCURRENT_ELEMENTS = 4;

/** Create it before the directory is sent, so that it notices every later edit. */
export class ResultFetcher {
  private readonly context: Context;
  private readonly paths: readonly string[];
  private readonly directory: string;
  /** The local files that a result may replace, by absolute path. */
  private readonly stamps = new Map<string, string>();
  private readonly downloads = new Set<string>();
  /** The hashes of the files that were sent, by their paths from the task's working directory. */
  private readonly sent = new Map<string, { readonly local: string; readonly content: string }>();
  private isWhole = true;

  /** `paths` are normalized, and relative to both `directory` and the task's working directory. */
  constructor(context: Context, paths: readonly string[], directory: string) {
    this.context = context;
    this.paths = paths;
    this.directory = realpathSync(directory);
    for (const path of paths) {
      const target = join(this.directory, path);
      // The elements of an array put a file beside the target.
      const nearby = [...listFiles(dirname(target), false), ...listFiles(target, true)];
      for (const file of nearby) this.stamps.set(file, readStamp(file)!);
    }
  }

  /** `cwd` is the task's working directory in the source. */
  setSource({ root, items }: Snapshot, cwd = '.'): void {
    for (const item of items)
      if (item.kind === 'file')
        this.sent.set(relative(cwd, item.path), {
          local: join(root, item.path),
          content: item.chunks.join(),
        });
  }

  /** `task` has ended. Reports each failure, and then returns false. */
  async fetch(task: TaskView): Promise<boolean> {
    const isArray = task.array !== undefined;
    const runs = isArray
      ? await listTasks(this.context.connection, { array: task.taskId, states: finalTaskStates })
      : [task];
    const interrupts = this.context.onInterrupt((signal) => {
      for (const download of this.downloads) rmSync(download, { recursive: true, force: true });
      process.exit(signalToExitCode(signal));
    });
    const started = runs.filter(({ attempt }) => attempt?.startedAtMs !== undefined);
    await forEachConcurrently(started, CONCURRENT_ELEMENTS, async (run) => {
      const index = isArray ? run.taskId.slice(run.taskId.lastIndexOf('_') + 1) : undefined;
      for (const path of this.paths)
        await this.fetchPath(run, path, index).catch((error) => {
          const { message } = toFileError(error, `--get ${path} of task ${formatTaskNumber(run)}`);
          this.fail(message);
        });
    });
    interrupts.stop();
    return this.isWhole;
  }

  private async fetchPath(run: TaskView, path: string, index: string | undefined): Promise<void> {
    const { taskId } = run;
    const requestFile = await openTaskDirectory(this.context.connection, taskId);
    const source: Source = { taskId, requestFile, path };
    const found = await requestFile({ do: 'list', path }).catch((error: MesozooError) => {
      // A task that has failed has reported that, and may not have got so far.
      if (error.code === 'NO_FILE' && run.state !== 'TASK_FINISHED') return undefined;
      throw error;
    });
    if (found === undefined) return;
    const isDirectory = found.entry.kind === 'directory';
    const target = addIndex(join(this.directory, path), index, isDirectory);
    // A rename cannot leave its file system, and the target may be a mount point or a link.
    const parent = isDirectory ? target : dirname(target);
    mkdirSync(parent, { recursive: true });
    const download = mkdtempSync(join(parent, '.mesozoo-get-'));
    this.downloads.add(download);
    try {
      const copy = join(download, 'result');
      await copyTo(source, copy, (text) => this.context.report(`mesozoo: ${sanitize(text)}`));
      const files = isDirectory ? listFiles(copy, true) : [copy];
      const moves = files
        .map((file) => ({ file, name: relative(copy, file) }))
        .map(({ file, name }) => ({ file, name, local: join(target, name) }))
        .filter(({ file, name, local }) => this.isResult(file, path, name, local, index));
      // A local link may lead to another of these files, and then needs no change.
      moves.sort((a, b) => Number(isLink(a.local)) - Number(isLink(b.local)));
      for (const { file, local } of moves) this.place(file, local, run);
    } finally {
      rmSync(download, { recursive: true, force: true });
      this.downloads.delete(download);
    }
  }

  /** What the task has left as it was sent must not undo a local edit, or nest earlier results. */
  private isResult(file: string, path: string, name: string, local: string, index?: string) {
    const sent = this.sent.get(join(path, name));
    const mayReturn = index === undefined ? sent?.local === local : /^\d+\//.test(name);
    return !mayReturn || sent?.content !== readContent(file);
  }

  private place(file: string, local: string, run: TaskView): void {
    const stamp = readStamp(local);
    if (stamp !== undefined && isSameFile(file, local)) return;
    const isEdited = stamp !== undefined && stamp !== this.stamps.get(local);
    const target = isEdited ? `${local}.task-${formatTaskNumber(run)}` : local;
    mkdirSync(dirname(target), { recursive: true });
    renameSync(file, target);
    if (isEdited)
      this.fail(
        `${relative(this.directory, local)} has changed here since the submission, and is kept; the task's file is ${relative(this.directory, target)}`,
      );
  }

  private fail(message: string): void {
    this.isWhole = false;
    this.context.report(`mesozoo: ${sanitize(message)}`);
  }
}

/** The directory `out` of element 3 becomes `out/3`, and the file `score.txt` becomes `score.3.txt`. */
function addIndex(target: string, index: string | undefined, isDirectory: boolean): string {
  if (index === undefined) return target;
  const { dir, name, ext } = parse(target);
  return isDirectory ? join(target, index) : join(dir, `${name}.${index}${ext}`);
}

/** Returns none if the path is not a directory. */
function listFiles(directory: string, recursive: boolean): string[] {
  const entries = tryRead(() => readdirSync(directory, { withFileTypes: true })) ?? [];
  return entries.flatMap((entry) => {
    const path = join(directory, entry.name);
    if (!entry.isDirectory()) return path;
    return recursive ? listFiles(path, true) : [];
  });
}

function readStamp(path: string): string | undefined {
  const stats = lstatSync(path, { throwIfNoEntry: false });
  return stats && toStamp(stats);
}

function isLink(path: string): boolean {
  return tryRead(() => lstatSync(path).isSymbolicLink()) === true;
}

function isSameFile(file: string, local: string): boolean {
  const found = tryRead(() => statSync(local));
  if (!found?.isFile() || found.size !== statSync(file).size) return false;
  return tryRead(() => readContent(realpathSync(local))) === readContent(file);
}

function readContent(file: string): string {
  return [...hashChunks(dirname(file), basename(file), statSync(file))].join();
}
