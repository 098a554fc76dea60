/**
 * Tracks the running commands until their exit is reported. The wrapper reports it to the agent
 * process that launched the command; adopted.ts polls all other commands.
 */

import type { Logger } from '#actors/ports/actor.ts';
import type { ProcessEnd, ProcessIdentity } from '#actors/ports/processes.ts';
import { getSandboxOfRun } from '../sandbox/layout.ts';
import {
  type ExitRecord,
  findOrFence,
  findStarted,
  parseEnd,
  parseStarted,
  readStarted,
  type StartRecord,
} from '../sandbox/runs.ts';
import type { TemporaryDirectories } from '../sandbox/temporary.ts';
import { AdoptedProcessPoller } from './adopted.ts';
import { type HostContext, ProcessTree } from './process-tree.ts';

const TEMPORARY_CHECK_MS = 5_000;

/** A command whose wrapper is connected to this process. */
interface Child {
  readonly tree: ProcessTree;
  /** The exit status that the wrapper reported. */
  record?: ExitRecord;
  onExit?: () => void;
}

export interface TrackerDeps {
  readonly hostContext: HostContext;
  readonly temporary: TemporaryDirectories;
  getSandboxPath(sandbox: string): string;
}

export class CommandTracker {
  private readonly deps: TrackerDeps;
  private readonly adopted: AdoptedProcessPoller;
  /** Keyed by sandbox. */
  private readonly children = new Map<string, Child>();
  /**
   * Every launched or watched command until its exit is reported, and those in `unwatched`; keyed by
   * `getIdentityKey`.
   */
  private readonly trees = new Map<string, ProcessTree>();
  /** The commands that `find` has found running, until they exit or are watched. */
  private readonly unwatched = new Set<ProcessTree>();
  /** The runs whose link to TMPDIR was restored, perhaps just after their wrapper had removed it. */
  private readonly relinked = new Set<string>();
  private readonly temporaryTimer = setInterval(() => {
    for (const tree of this.unwatched) if (tree.leader() === undefined) this.forget(tree);
    for (const { started } of this.trees.values()) {
      if (this.deps.temporary.restoreLink(started.run)) this.relinked.add(started.run);
      this.deps.temporary.protect(started.run);
    }
  }, TEMPORARY_CHECK_MS).unref();

  constructor(deps: TrackerDeps, log: Logger) {
    this.deps = deps;
    this.adopted = new AdoptedProcessPoller(deps.hostContext.table, log);
  }

  /** Adds a command that this process has launched. Call `ended` when its wrapper lets go of it. */
  addChild(sandbox: string, started: StartRecord) {
    const child: Child = { tree: this.getProcessTree(started) };
    this.deps.temporary.protect(started.run);
    this.children.set(sandbox, child);
    const ended = (record: string | undefined) => {
      child.tree.hasLeftWrapper = true;
      if (record !== undefined) child.record = parseEnd(record);
      child.onExit?.();
    };
    return { tree: child.tree, ended };
  }

  /** Returns undefined once the command's exit has been reported. */
  findTree(identity: ProcessIdentity): ProcessTree | undefined {
    return this.trees.get(getIdentityKey(identity));
  }

  watch(sandbox: string, identity: ProcessIdentity, ended: (end: ProcessEnd) => void): void {
    const child = this.children.get(sandbox);
    const started = child?.tree.started ?? findStarted(this.deps.getSandboxPath(sandbox));
    if (started === undefined || started.identity.startedAt !== identity.startedAt) {
      // The run directory was deleted or lost in a host crash, so the exit status is unknown.
      setImmediate(ended, { kind: 'vanished' } satisfies ProcessEnd);
      return;
    }
    const tree = this.getProcessTree(started);
    this.unwatched.delete(tree);
    const finish = (end: ProcessEnd) => {
      this.forget(tree);
      this.deps.hostContext.cgroups?.release(sandbox);
      // The wrapper normally removes the temporary directory, but not if it has ended without a
      // record.
      if (this.relinked.delete(started.run) || end.kind === 'vanished')
        this.deps.temporary.remove(started.run);
      const isOwn = end.kind !== 'vanished' && !end.duringShutdown && tree.stopEffect.isUnaffected;
      ended(isOwn ? { ...end, isUnaffected: true } : end);
    };
    // An earlier agent process has launched the command, so no wrapper will report its exit to us.
    if (child === undefined) {
      this.adopted.add(tree, finish);
      return;
    }
    child.onExit = () => {
      this.children.delete(sandbox);
      // Without a clean record, the wrapper was killed or could not kill every process. The poller
      // then waits for the command, or kills what remains, before we report the end.
      if (child.record?.isClean) finish(child.record.end);
      else this.adopted.add(tree, finish, child.record);
    };
    // A short command may have ended before the caller began to watch it.
    if (tree.hasLeftWrapper) setImmediate(child.onExit);
  }

  find(sandbox: string): ProcessIdentity | undefined {
    const started = findOrFence(this.deps.getSandboxPath(sandbox));
    if (started === undefined) return undefined;
    const key = getIdentityKey(started.identity);
    // Most kept sandboxes have ended long ago. Nobody will watch them, so nothing would remove them.
    if (
      !this.trees.has(key) &&
      new ProcessTree(started, this.deps.hostContext).leader() !== undefined
    )
      this.unwatched.add(this.getProcessTree(started));
    return started.identity;
  }

  close(): void {
    clearInterval(this.temporaryTimer);
    this.adopted.stop();
    for (const tree of this.trees.values()) tree.close();
  }

  /**
   * Cleans up after a wrapper that was killed before its command started or after it exited, or
   * whose sandbox is gone.
   */
  cleanUpIfFinished(run: string): void {
    const started = readStarted(run);
    // Without a start record, pid 0 stands for a command that never started. Its tree has no
    // process, but finds the cgroups that the wrapper has created.
    const tree = new ProcessTree(
      started ?? parseStarted(run, `0 0 0 ${this.deps.hostContext.bootId}`),
      this.deps.hostContext,
    );
    if (tree.leader() !== undefined) return;
    // Fence off a wrapper that is still starting, so that it cannot use cgroups that are being
    // removed.
    if (started === undefined && findOrFence(getSandboxOfRun(run))?.run === run) return;
    this.adopted.add(tree, () => this.deps.temporary.remove(run));
  }

  private getProcessTree(started: StartRecord): ProcessTree {
    const key = getIdentityKey(started.identity);
    return this.trees.getOrInsertComputed(
      key,
      () => new ProcessTree(started, this.deps.hostContext),
    );
  }

  private forget(tree: ProcessTree): void {
    tree.close();
    this.trees.delete(getIdentityKey(tree.started.identity));
    this.unwatched.delete(tree);
  }
}

function getIdentityKey({ pid, startedAt }: ProcessIdentity): string {
  return `${pid} ${startedAt}`;
}
