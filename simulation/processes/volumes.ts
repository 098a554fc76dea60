/** The volume directories of one host; implements the agent's VolumeDirectories port. */
import type { VolumeDirectories } from '#actors/ports/volume-directories.ts';
import type { Lifetime } from '../core/lifetime.ts';
import type { Scheduler } from '../core/scheduler.ts';

const LATENCY_US = 1000;

export class SimulatedVolumes {
  /** The ids of the directories that exist. Deleting one simulates the loss of its data. */
  readonly present = new Set<string>();
  /** By id: each time at which the directory was created, and so was empty. */
  readonly creationsMs = new Map<string, number[]>();
  private readonly scheduler: Scheduler;
  private readonly nowMs: () => number;

  constructor(scheduler: Scheduler, nowMs: () => number) {
    this.scheduler = scheduler;
    this.nowMs = nowMs;
  }

  attach(lifetime: Lifetime): VolumeDirectories {
    const soon = (run: () => void) => this.scheduler.after(LATENCY_US, () => lifetime.input(run));
    return {
      getPath: (id) => `/volumes/${id}`,
      list: () => [...this.present],
      create: (ids, _account, done) => {
        for (const id of ids.filter((one) => !this.present.has(one))) {
          this.present.add(id);
          this.creationsMs.set(id, [...(this.creationsMs.get(id) ?? []), this.nowMs()]);
        }
        soon(done);
      },
      measure: (ids, done) => soon(() => done(new Map(ids.map((id) => [id, 0])))),
      hasFiles: (_, done) => soon(() => done(false)),
      remove: (id, done) => {
        this.present.delete(id);
        soon(done);
      },
    };
  }
}
