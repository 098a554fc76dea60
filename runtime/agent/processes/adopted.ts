/**
 * Polls commands whose exit no wrapper will report to this process, until all their processes are
 * gone. These are commands found during agent recovery, and those whose wrapper was killed or could
 * not kill everything.
 */
import type { Logger } from '#actors/ports/actor.ts';
import type { ProcessEnd } from '#actors/ports/processes.ts';
import { readStat } from '../linux/proc.ts';
import type { ProcessTable } from '../linux/process-table.ts';
import { sendSignal } from '../linux/signals.ts';
import { type ExitRecord, hasGrace, readEnd, readRelayPid, readResult } from '../sandbox/runs.ts';
import type { ProcessTree } from './process-tree.ts';

const POLL_MS = 200;
/**
 * Per-round limits for running commands; beyond them, commands are checked in rotation. A pid check
 * (signal 0) costs a tenth of a full check.
 */
const PID_CHECKS_PER_ROUND = 250;
const FULL_CHECKS_PER_ROUND = 25;
/**
 * A process that survives this many SIGKILLs is blocked on a device or has changed its user. It is
 * no longer waited for.
 */
const KILLS_MAX = 25;

interface Watched {
  readonly tree: ProcessTree;
  readonly ended: (end: ProcessEnd) => void;
  exitRecord: ExitRecord | undefined;
  /** The result of the last full check. */
  wasRunning: boolean;
  kills: number;
}

export class AdoptedProcessPoller {
  private readonly watched = new Set<Watched>();
  private readonly table: ProcessTable;
  private readonly log: Logger;
  private timer: NodeJS.Timeout | undefined;
  private soon: NodeJS.Immediate | undefined;
  private rounds = 0;

  constructor(table: ProcessTable, log: Logger) {
    this.table = table;
    this.log = log;
  }

  /** Pass `exitRecord` if the exit status of the command itself is already known. */
  add(tree: ProcessTree, ended: Watched['ended'], exitRecord?: ExitRecord): void {
    this.watched.add({ tree, ended, exitRecord, wasRunning: false, kills: 0 });
    this.timer ??= setInterval(() => this.poll(), POLL_MS);
    this.soon ??= setImmediate(() => {
      this.soon = undefined;
      this.poll();
    });
  }

  stop(): void {
    clearInterval(this.timer);
    this.timer = undefined;
    this.watched.clear();
  }

  private poll(): void {
    const finished = [...this.watched].filter(
      (entry, at) => !this.seemsToRun(entry, this.rounds + at) && !this.isRunning(entry),
    );
    this.rounds += 1;
    if (finished.length > 0) this.table.invalidate();
    for (const entry of finished) {
      if (!entry.exitRecord!.isClean && !this.isCleared(entry)) continue;
      this.watched.delete(entry);
      entry.ended(entry.exitRecord!.end);
    }
    if (this.watched.size === 0) this.stop();
  }

  /**
   * Returns false if the command needs a full check: it is new, it is its turn, or its main process
   * is gone.
   */
  private seemsToRun({ wasRunning, tree }: Watched, position: number): boolean {
    const isDue = (perRound: number) => position % Math.ceil(this.watched.size / perRound) === 0;
    if (!wasRunning || isDue(FULL_CHECKS_PER_ROUND)) return false;
    return !isDue(PID_CHECKS_PER_ROUND) || sendSignal(tree.started.identity.pid, 0);
  }

  /** Sets `exitRecord` whenever it returns false. */
  private isRunning(entry: Watched): boolean {
    if (entry.exitRecord !== undefined) return false;
    const { tree } = entry;
    const { run, wrapperPid, startTime } = tree.started;
    entry.wasRunning = tree.leader() !== undefined;
    // A command with a terminal has a relay process, which may still be writing its last output.
    if (entry.wasRunning || tree.findPredating(readRelayPid(run))) return true;
    // A wrapper writes its exit record before it exits. If we read the record first, the wrapper
    // could write it and exit between our two looks, and we would report the status as lost.
    const hasWrapper = tree.findPredating(wrapperPid) !== undefined;
    // A host that is a container keeps the kernel's boot id, but gets a new first process.
    const isRebooted = !tree.isOfThisBoot() || (readStat(1)?.startTime ?? 0) > startTime;
    const end = { kind: 'vanished', ...(isRebooted && { duringShutdown: isRebooted }) } as const;
    entry.exitRecord =
      readEnd(run, isRebooted) ??
      (hasWrapper ? undefined : (readResult(run, isRebooted) ?? { end, isClean: false }));
    return entry.exitRecord === undefined;
  }

  private isCleared(entry: Watched): boolean {
    const { tree } = entry;
    const run = tree.started.run;
    // The task is being stopped, and its other processes get the rest of the grace period.
    if (hasGrace(run) && tree.members().length > 0) return false;
    if (tree.killRemaining()) return true;
    if (++entry.kills < KILLS_MAX) return false;
    const pids = tree.members().map(({ pid }) => pid);
    this.log.warn('failed to kill the remaining processes of a finished command', { run, pids });
    return true;
  }
}
