/** A cached scan of /proc, used to find a command's processes when it has no cgroup. */
import { isGone, type ProcessStat, readAllStats, readEnvironment } from './proc.ts';

const SCAN_TTL_MS = 200;
/**
 * A scan takes longer with more processes, so it is cached longer. This keeps scanning below about
 * 2 % of a CPU.
 */
const TTL_MS_PER_PROCESS = 1.5;

export class ProcessTable {
  private all: ProcessStat[] = [];
  private byParent = new Map<number, ProcessStat[]>();
  private bySession = new Map<number, ProcessStat[]>();
  private readonly sandboxes = new Map<number, string | undefined>();
  private staleAtMs = 0;

  /** Makes the next query scan again. */
  invalidate(): void {
    this.staleAtMs = 0;
  }

  listSession(session: number): readonly ProcessStat[] {
    this.refresh();
    return this.bySession.get(session) ?? [];
  }

  listDescendants(pid: number): ProcessStat[] {
    this.refresh();
    const found = new Set(this.byParent.get(pid));
    for (const parent of found)
      for (const child of this.byParent.get(parent.pid) ?? []) found.add(child);
    return [...found];
  }

  /**
   * Returns the processes whose MESOZOO_SANDBOX is `work` and that started at or after `startTime`.
   */
  listBySandbox(work: string, startTime: number): ProcessStat[] {
    this.refresh();
    const expected = Buffer.from(work).toString('latin1');
    return this.all.filter(
      (stat) => stat.startTime >= startTime && this.readSandboxVariable(stat.pid) === expected,
    );
  }

  private readSandboxVariable(pid: number): string | undefined {
    if (!this.sandboxes.has(pid))
      this.sandboxes.set(
        pid,
        /(?:^|\0)MESOZOO_SANDBOX=([^\0]*)/.exec(readEnvironment(pid) ?? '')?.[1],
      );
    return this.sandboxes.get(pid);
  }

  private refresh(): void {
    if (performance.now() < this.staleAtMs) return;
    this.all = readAllStats().filter((stat) => !isGone(stat));
    this.byParent = Map.groupBy(this.all, ({ parent }) => parent);
    this.bySession = Map.groupBy(this.all, ({ session }) => session);
    this.sandboxes.clear();
    this.staleAtMs =
      performance.now() + Math.max(SCAN_TTL_MS, this.all.length * TTL_MS_PER_PROCESS);
  }
}
