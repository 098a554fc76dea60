/**
 * Delivers a stop signal from the top down (decision 88). The topmost processes that handle it get
 * it first, and stop their workers themselves. When they have exited, the same rule applies to
 * whatever is left, such as a `tee` or a background `sleep`.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { TaskSignal } from '../../../protocol/tasks/spec/signals.ts';
import { isGone, type ProcessStat, readStat } from './proc.ts';
import {
  findAncestors,
  findTopmost,
  isBackgroundJob,
  readDisposition,
  sleepsIn,
} from './signal-targets.ts';
import { sendSignal } from './signals.ts';

const POLL_MS = 50;
/** How long a shell may take to begin its trap. */
const TRAP_MS = 1000;

export interface TerminationDeps {
  /** Returns the task's live processes, the main one first. */
  listMembers(): readonly ProcessStat[];
  /** Aborted when the agent stops. The next agent process sends the signal again. */
  readonly closed: AbortSignal;
}

export class Termination {
  private readonly deps: TerminationDeps;
  private readonly signal: TaskSignal;
  private recent: { members: readonly ProcessStat[]; atMs: number } | undefined;

  constructor(deps: TerminationDeps, signal: TaskSignal) {
    this.deps = deps;
    this.signal = signal;
  }

  /** Sends the first signals synchronously. Resolves when no process is left. */
  async run(): Promise<void> {
    for (let isFirst = true; !this.deps.closed.aborted; isFirst = false) {
      const members = this.deps.listMembers();
      if (members.length === 0) return;
      const pids = new Set(members.map(({ pid }) => pid));
      // A daemon that has left its parent may be stopped by a trap of the main process.
      const roots = isFirst
        ? members.slice(0, 1)
        : members.filter(({ parent }) => !pids.has(parent));
      const targets = this.signalTopmost(members, roots, isFirst);
      await Promise.all(targets.map((target) => this.awaitExit(target, members)));
      // A reader of the targets' output gets time to see its end.
      await this.wait();
    }
  }

  /** Returns the processes whose exit ends this round. */
  private signalTopmost(
    members: readonly ProcessStat[],
    roots: readonly ProcessStat[],
    isFirst: boolean,
  ): ProcessStat[] {
    const others = new Map<ProcessStat, 'shell' | 'program'>();
    const handlers = findTopmost(members, roots, (member) => {
      const { kind, handles } = readDisposition(member, this.signal);
      if (kind === 'launcher') return false;
      if (!handles) others.set(member, kind);
      return handles;
    });
    if (handlers.length === 0) return this.send([...others.keys()]);
    // A shell above a handler would go on to its next command, or start the server again. Another
    // parent may read the server's output, and is spared unless the first round did not suffice.
    const ancestors = findAncestors(members, handlers);
    for (const [other, kind] of others)
      if (ancestors.has(other.pid) && (kind === 'shell' || !isFirst)) this.send([other]);
    return this.send(handlers);
  }

  private async awaitExit(target: ProcessStat, members: readonly ProcessStat[]): Promise<void> {
    const { kind, handles } = readDisposition(target, this.signal);
    // Shells catch SIGINT even without a trap, so there is none to wait for.
    const trapDueMs = performance.now() + (this.signal === 'SIGINT' ? 0 : TRAP_MS);
    let mayDeferTrap = kind === 'shell' && handles;
    while (isAlive(target) && !this.deps.closed.aborted) {
      if (mayDeferTrap && performance.now() >= trapDueMs) {
        mayDeferTrap = false;
        this.signalForeground(target, members);
      }
      await this.wait();
    }
  }

  /**
   * A shell runs its trap only after the command in the foreground has exited, so a server there
   * would never learn of the signal. `before` has the processes from before the shell was signalled.
   */
  private signalForeground(shell: ProcessStat, before: readonly ProcessStat[]): void {
    const members = this.listRecentMembers();
    const children = members.filter(({ parent }) => parent === shell.pid);
    const hasBegunTrap = children.some(({ pid }) => !before.some((one) => one.pid === pid));
    // The builtin `wait` of dash, which a trap interrupts. That of bash cannot be recognized.
    if (hasBegunTrap || sleepsIn(shell.pid, 'sigsuspend')) return;
    const foreground = children.filter((child) => !isBackgroundJob(child));
    const servers = findTopmost(members, foreground, (member) => {
      const { kind, handles } = readDisposition(member, this.signal);
      return handles && kind !== 'launcher';
    });
    // Without a handler, the command is a job that the shell's loop means to finish.
    this.send(servers.length === 0 && this.signal === 'SIGINT' ? foreground : servers);
    for (const server of servers) void this.awaitExit(server, members);
  }

  /** A task may have thousands of shells, and a listing for each would block the agent for minutes. */
  private listRecentMembers(): readonly ProcessStat[] {
    if (this.recent === undefined || performance.now() - this.recent.atMs >= POLL_MS)
      this.recent = { members: this.deps.listMembers(), atMs: performance.now() };
    return this.recent.members;
  }

  private send(targets: ProcessStat[]): ProcessStat[] {
    for (const { pid } of targets) sendSignal(pid, this.signal);
    return targets;
  }

  private wait(): Promise<void> {
    return pause(POLL_MS, undefined, { ref: false });
  }
}

function isAlive({ pid, startTime }: ProcessStat): boolean {
  const stat = readStat(pid);
  return !isGone(stat) && stat!.startTime === startTime;
}
