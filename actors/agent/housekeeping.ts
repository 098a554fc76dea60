/** What an agent does from time to time: it clears up sandboxes, looks at what attempts use, and tells the master. */

import { untilBeatMs } from '../core/beat.ts';
import type { Clock, Logger, Timer } from '../ports/actor.ts';
import type { Processes } from '../ports/processes.ts';
import type { TaskFiles } from '../ports/task-files.ts';
import type { Attempts } from './attempts/attempts.ts';
import type { Journal } from './attempts/checkpoint/journal.ts';
import type { Registration } from './master/registration.ts';
import { DiskLimits } from './resources/disk-limits.ts';
import { Monitor } from './resources/monitor.ts';
import type { Sandboxes } from './resources/sandboxes.ts';

export interface HousekeepingDeps {
  readonly clock: Clock;
  readonly log: Logger;
  readonly processes: Processes;
  readonly files?: TaskFiles | undefined;
  readonly journal: Journal;
  readonly attempts: Attempts;
  readonly sandboxes: Sandboxes;
  readonly registration: Registration;
  readonly intervalMs: number;
}

/** After this many looks without an attempt, an agent leaves out all but one in this many. */
const IDLE_EVERY = 5;

export class Housekeeping {
  /** By all attempts, at the last look. */
  used = { cpus: 0, memMiB: 0 };
  private readonly deps: HousekeepingDeps;
  private readonly monitor: Monitor;
  private readonly diskLimits: DiskLimits;
  private timer: Timer | undefined;
  private usedLately = false;
  private idleLooks = 0;

  constructor(deps: HousekeepingDeps) {
    const { clock, processes, attempts } = deps;
    this.deps = deps;
    this.monitor = new Monitor(clock, (attempt) => attempts.execution.usageOf(attempt));
    this.diskLimits = new DiskLimits(processes, clock, attempts);
  }

  start(): void {
    const { clock, intervalMs } = this.deps;
    this.timer = clock.after(untilBeatMs(clock, intervalMs), () => {
      this.start();
      this.idleLooks = this.deps.attempts.size > 0 || this.usedLately ? 0 : this.idleLooks + 1;
      if (this.idleLooks > IDLE_EVERY && this.idleLooks % IDLE_EVERY > 0) return;
      this.clearUp();
      this.lookAtUse();
    });
  }

  stop(): void {
    this.timer?.cancel();
  }

  private clearUp(): void {
    const { journal, sandboxes, files, log } = this.deps;
    journal.commit(true);
    sandboxes.endStrays(log);
    sandboxes.tidy();
    sandboxes.makeRoom(files?.makeRoom() ?? 0, log);
  }

  private lookAtUse(): void {
    const { attempts, registration } = this.deps;
    this.diskLimits.look();
    const usage = this.monitor.look(attempts.live());
    this.used = usage;
    attempts.ties.custom.checkMemory();
    if (registration.partner === undefined) return;
    // Once more when the last one has ended, so that nothing stays on the books.
    const uses = usage.attempts.length > 0;
    if (uses || this.usedLately)
      registration.sayToPartner((epoch) => ({ type: 'usage', epoch, ...usage }));
    this.usedLately = uses;
  }
}
