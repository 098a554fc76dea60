/** All processes of the machine, for where no cgroup says whose they are. One look at /proc serves many questions. */
import { allStats, isGone, type ProcessStat, readEnvironment } from './proc.ts';

const LOOK_KEPT_MS = 200;
/** The more there are, the longer a look takes: so looking takes about 2 % of a cpu at most. */
const KEPT_MS_PER_PROCESS = 1.5;

export class ProcessTable {
  private all: ProcessStat[] = [];
  private byParent = new Map<number, ProcessStat[]>();
  private bySession = new Map<number, ProcessStat[]>();
  private readonly sandboxes = new Map<number, string | undefined>();
  private staleAtMs = 0;

  /** The next question looks again. */
  forget(): void {
    this.staleAtMs = 0;
  }

  inSession(session: number): readonly ProcessStat[] {
    this.look();
    return this.bySession.get(session) ?? [];
  }

  descendantsOf(pid: number): ProcessStat[] {
    this.look();
    const found = new Set(this.byParent.get(pid));
    for (const parent of found)
      for (const child of this.byParent.get(parent.pid) ?? []) found.add(child);
    return [...found];
  }

  /** Those that have `work` as MESOZOO_SANDBOX, and were not started before `startTime`. */
  markedWith(work: string, startTime: number): ProcessStat[] {
    this.look();
    const mark = Buffer.from(work).toString('latin1');
    return this.all.filter(
      (stat) => stat.startTime >= startTime && this.sandboxOf(stat.pid) === mark,
    );
  }

  private sandboxOf(pid: number): string | undefined {
    if (!this.sandboxes.has(pid))
      this.sandboxes.set(
        pid,
        /(?:^|\0)MESOZOO_SANDBOX=([^\0]*)/.exec(readEnvironment(pid) ?? '')?.[1],
      );
    return this.sandboxes.get(pid);
  }

  private look(): void {
    if (performance.now() < this.staleAtMs) return;
    this.all = allStats().filter((stat) => !isGone(stat));
    this.byParent = Map.groupBy(this.all, ({ parent }) => parent);
    this.bySession = Map.groupBy(this.all, ({ session }) => session);
    this.sandboxes.clear();
    this.staleAtMs =
      performance.now() + Math.max(LOOK_KEPT_MS, this.all.length * KEPT_MS_PER_PROCESS);
  }
}
