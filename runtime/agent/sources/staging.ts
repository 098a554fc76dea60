/**
 * Fills the work directory of a sandbox. The tree is made where no other account can reach it, and
 * belongs to the agent again when it is moved. So nobody can change it before the launch.
 */
import { randomUUID } from 'node:crypto';
import { chownSync, lstatSync, mkdirSync, readdirSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { MesozooError } from '#protocol/core/errors.ts';
import { succeeds } from '../../basics/try-read.ts';
import { closeDirectory, makeTraversable } from '../../storage/traversable.ts';
import type { User } from '../host/users.ts';
import { getFullWork } from '../sandbox/layout.ts';
import type { SourceCache } from './cache.ts';
import { runOnTree } from './trees.ts';

export interface StagingOptions {
  /** The absolute path of the directory of all sandboxes. */
  readonly sandboxes: string;
  /** Immediately removes a directory under `sandboxes`, if it exists. */
  readonly discard: (directory: string) => void;
}

export interface CopyRequest {
  readonly sandbox: string;
  /** Undefined for the agent's own account. */
  readonly user: User | undefined;
  /** Of two entries with one path, that of the earlier manifest is created. */
  readonly manifests: readonly string[];
  /** The disk space that the copy takes. */
  readonly bytes: number;
  /** The working directory, which the tree must have. */
  readonly directory?: string | undefined;
  /** The sandbox has the files of the task's URIs already. */
  readonly hasUris?: boolean;
}

export class Staging {
  private readonly options: StagingOptions;
  private readonly cache: SourceCache;
  private readonly directory: string;
  /** The copies in progress, which never reject, and their sizes. */
  private readonly running = new Map<Promise<unknown>, number>();

  /** `root` is the closed directory that has the cache too. */
  constructor(root: string, cache: SourceCache, options: StagingOptions) {
    this.options = options;
    this.cache = cache;
    this.directory = join(root, 'staging');
    succeeds(() => options.discard(this.directory));
  }

  getWork(sandbox: string): string {
    return getFullWork(join(this.options.sandboxes, sandbox));
  }

  /** Changes no sandbox once `signal` is aborted. */
  async copy(request: CopyRequest, signal: AbortSignal): Promise<void> {
    const { cache, running } = this;
    const { bytes } = request;
    // We do not know how far the other copies are, so only their end shows whether this one fits.
    while (running.size > 0 && !cache.makeSpace(running.values().reduce((a, b) => a + b, bytes)))
      await Promise.race(running.keys());
    signal.throwIfAborted();
    cache.requireSpace(bytes);
    const { promise: ended, resolve } = Promise.withResolvers<void>();
    running.set(ended, bytes);
    try {
      await this.fill(request, signal);
    } finally {
      running.delete(ended);
      resolve();
    }
  }

  private async fill(request: CopyRequest, signal: AbortSignal): Promise<void> {
    const { sandbox, user, manifests } = request;
    const directory = join(this.directory, randomUUID());
    closeDirectory(dirname(this.directory));
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    try {
      if (user !== undefined) chownSync(directory, user.uid, user.gid);
      const tree = { directory, sandbox, user };
      await runOnTree(this.cache.directory, tree, 'copy', manifests);
      if (user !== undefined) chownSync(directory, process.getuid!(), process.getgid!());
      signal.throwIfAborted();
      checkTree(directory, request.directory);
      const work = this.getWork(sandbox);
      if (request.hasUris) moveFetchedFiles(work, directory);
      renameSync(directory, this.clearWork(sandbox));
    } catch (error) {
      this.options.discard(directory);
      throw error;
    }
  }

  /** Leaves only this text as the stderr of a sandbox in which no command will start. */
  writeError(sandbox: string, text: Uint8Array): void {
    const work = this.clearWork(sandbox);
    mkdirSync(work, { mode: 0o700 });
    writeFileSync(join(work, 'stdout'), '');
    writeFileSync(join(work, 'stderr'), text);
  }

  /** The work directory exists if an earlier agent process has ended before the launch. */
  private clearWork(sandbox: string): string {
    const work = this.getWork(sandbox);
    this.options.discard(work);
    makeTraversable(dirname(work));
    return work;
  }
}

function checkTree(tree: string, workingDirectory = '.'): void {
  const find = (path: string) => lstatSync(join(tree, path), { throwIfNoEntry: false });
  // The wrapper opens these two as the agent.
  const reserved = ['stdout', 'stderr'].find(find);
  if (reserved !== undefined)
    throw new MesozooError(
      'NO_FILE',
      `its top level has "${reserved}", a name that is reserved for the task's output: rename or ignore that file`,
    );
  let path = '.';
  for (const name of workingDirectory.split('/')) {
    path = join(path, name);
    if (!find(path)?.isDirectory())
      throw new MesozooError('NO_FILE', `it has no directory "${path}": correct the task's cwd`);
  }
}

function moveFetchedFiles(work: string, tree: string): void {
  for (const name of readdirSync(work)) {
    if (lstatSync(join(tree, name), { throwIfNoEntry: false }) !== undefined)
      throw new MesozooError(
        'NO_FILE',
        `it has "${name}", and so have the task's URIs: rename one`,
      );
    renameSync(join(work, name), join(tree, name));
  }
}
