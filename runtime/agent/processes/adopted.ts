/**
 * Commands whose end no wrapper tells this process: a former agent has launched them, or their wrapper was killed, or could
 * not end all that they left. They are looked at until nothing of them is there.
 */
import type { Logger } from '../../../actors/ports/actor.ts';
import type { ProcessEnd } from '../../../actors/ports/processes.ts';
import type { Family } from './linux/family.ts';
import type { ProcessTable } from './linux/process-table.ts';
import { sendSignal } from './linux/signals.ts';
import { type EndNote, hasGrace, readCarrier, readEnd } from './sandbox/runs.ts';

const POLL_MS = 200;
/** Of those that run; more of them take turns. A glance only asks whether somebody has the pid, and costs a tenth. */
const GLANCES_PER_ROUND = 250;
const CLOSE_LOOKS_PER_ROUND = 25;
/** What outlasts SIGKILL so often waits for a device, or has changed its account: its end is not waited for. */
const KILLS_MAX = 25;

interface Watched {
  readonly family: Family;
  readonly ended: (end: ProcessEnd) => void;
  note: EndNote | undefined;
  /** At the last close look. */
  wasRunning: boolean;
  kills: number;
}

export class Adopted {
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

  /** `note`: where the end of the command itself is known already. */
  add(family: Family, ended: Watched['ended'], note?: EndNote): void {
    this.watched.add({ family, ended, note, wasRunning: false, kills: 0 });
    this.timer ??= setInterval(() => this.round(), POLL_MS);
    this.soon ??= setImmediate(() => {
      this.soon = undefined;
      this.round();
    });
  }

  stop(): void {
    clearInterval(this.timer);
    this.timer = undefined;
    this.watched.clear();
  }

  private round(): void {
    const over = [...this.watched].filter(
      (one, at) => !this.seemsToRun(one, this.rounds + at) && !this.runs(one),
    );
    this.rounds += 1;
    if (over.length > 0) this.table.forget();
    for (const one of over) {
      if (!one.note!.isClean && !this.isCleared(one)) continue;
      this.watched.delete(one);
      one.ended(one.note!.end);
    }
    if (this.watched.size === 0) this.stop();
  }

  private seemsToRun({ wasRunning, family }: Watched, turn: number): boolean {
    const isDue = (perRound: number) => turn % Math.ceil(this.watched.size / perRound) === 0;
    if (!wasRunning || isDue(CLOSE_LOOKS_PER_ROUND)) return false;
    return !isDue(GLANCES_PER_ROUND) || sendSignal(family.started.identity.pid, 0);
  }

  /** Where it does not, it has a note afterwards. */
  private runs(one: Watched): boolean {
    if (one.note !== undefined) return false;
    const { family } = one;
    const { runDirectory, wrapperPid } = family.started;
    one.wasRunning = family.leader() !== undefined;
    if (one.wasRunning || family.elder(readCarrier(runDirectory))) return true;
    // In this order: a wrapper writes its note before it ends.
    const hasWrapper = family.elder(wrapperPid) !== undefined;
    one.note =
      readEnd(runDirectory) ??
      (hasWrapper ? undefined : { end: { kind: 'vanished' }, isClean: false });
    return one.note === undefined;
  }

  private isCleared(one: Watched): boolean {
    const { family } = one;
    const run = family.started.runDirectory;
    if (hasGrace(run) && family.members().length > 0) return false;
    if (family.endRemains()) return true;
    if (++one.kills < KILLS_MAX) return false;
    const pids = family.members().map(({ pid }) => pid);
    this.log.warn('processes of an ended command cannot be killed', { run, pids });
    return true;
  }
}
