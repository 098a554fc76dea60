/** The volume directories of one host; implements the agent's VolumeDirectories port. */
import type { VolumeCopy, VolumeDirectories } from '#actors/ports/volume-directories.ts';
import type { Lifetime } from '../core/lifetime.ts';
import type { Scheduler } from '../core/scheduler.ts';

const LATENCY_US = 1000;
/** Long enough for faults to strike during a copy. */
const COPY_US = 1_500_000;

/** One directory. One that is created again under the same id is another. */
export interface VolumeDirectory {
  readonly name: string;
  readonly createdAtMs: number;
  /** Set for a copy. It has what was written to `directory` before `atMs`. */
  readonly copyOf?: { readonly directory: VolumeDirectory; readonly atMs: number };
}

export class SimulatedVolumes {
  /** The ids of the directories that exist. Deleting one simulates the loss of its data. */
  readonly present = new Set<string>();
  /** Returns the volumes of another agent. A workload that moves volumes sets it. */
  findPeer: (agentId: string) => SimulatedVolumes | undefined = () => undefined;
  /** By id, oldest first. */
  private readonly directories = new Map<string, VolumeDirectory[]>();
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
        for (const id of ids.filter((one) => !this.present.has(one))) this.add(id);
        soon(done);
      },
      measure: (ids, done) => soon(() => done(new Map(ids.map((id) => [id, 0])))),
      hasFiles: (_, done) => soon(() => done(false)),
      remove: (id, done) => {
        this.present.delete(id);
        soon(done);
      },
      copy: (order, report) => {
        const startedAtMs = this.nowMs();
        let isCancelled = false;
        this.scheduler.after(order.isDryRun ? LATENCY_US : COPY_US, () =>
          lifetime.input(() => {
            const error = isCancelled ? 'it was cancelled' : this.finishCopy(order, startedAtMs);
            report({ copiedBytes: 0, isDone: true, error });
          }),
        );
        return {
          cancel: () => {
            isCancelled = true;
          },
        };
      },
    };
  }

  /** Returns the directory that had the id at this time. */
  findDirectory(id: string, atMs: number): VolumeDirectory | undefined {
    return this.directories.get(id)?.findLast(({ createdAtMs }) => createdAtMs <= atMs);
  }

  /** Returns the reason if the copy fails. */
  private finishCopy({ source, volumes, isDryRun }: VolumeCopy, atMs: number): string | undefined {
    const peer = this.findPeer(source);
    if (peer === undefined) return 'the source is down';
    for (const { id, sourceId, mustExist } of volumes.filter((one) => !this.present.has(one.id))) {
      const directory = peer.present.has(sourceId) && peer.findDirectory(sourceId, this.nowMs());
      if (!directory && mustExist) return 'the source has no such directory';
      if (directory && !isDryRun) this.add(id, { directory, atMs });
    }
    return undefined;
  }

  private add(id: string, copyOf?: VolumeDirectory['copyOf']): void {
    const earlier = this.directories.get(id) ?? [];
    const name = `${id} (creation ${earlier.length + 1})`;
    this.present.add(id);
    this.directories.set(id, [...earlier, { name, createdAtMs: this.nowMs(), copyOf }]);
  }
}
