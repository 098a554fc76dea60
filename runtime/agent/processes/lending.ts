/** Implements the Lending port on Linux. */
import type { HostLoad, Lending } from '#actors/ports/lending.ts';
import type { CgroupManager } from '../cgroups/cgroup-manager.ts';
import { tryToWrite } from '../cgroups/files.ts';
import { computeOomAdjustment, PROTECTED_OOM_ADJUSTMENT } from '../cgroups/oom-score.ts';
import {
  hasRunnableThread,
  isHostShortOfMemory,
  listAllowedCpus,
  readIdleTicks,
} from '../host/host-load.ts';
import { type ProcessStat, readKernelUnits } from '../linux/proc.ts';

export interface LendingDeps {
  readonly cgroups: CgroupManager;
  /** Returns nothing unless the command has started. */
  listMembers(sandbox: string): readonly ProcessStat[];
  getCgroupName(sandbox: string): string;
}

export class LinuxLending implements Lending {
  /** Set once the Docker engine has been probed. */
  runsImages = false;
  private readonly deps: LendingDeps;
  private readonly cpus = new Set(listAllowedCpus());
  private readonly ticksPerSecond = readKernelUnits().ticksPerSecond;

  constructor(deps: LendingDeps) {
    this.deps = deps;
  }

  get yieldsToImages(): boolean {
    return this.deps.cgroups.isIdleAtTop;
  }

  readHost(): HostLoad {
    return {
      idleCpuSeconds: readIdleTicks(this.cpus) / this.ticksPerSecond,
      isShortOfMemory: isHostShortOfMemory() || this.deps.cgroups.isNearMemoryLimit(),
    };
  }

  raisePriority(sandbox: string, cpus: number): void {
    this.deps.cgroups.raisePriority(sandbox, this.deps.getCgroupName(sandbox), cpus);
  }

  isRunnable(sandbox: string): boolean {
    return this.deps.listMembers(sandbox).some(({ pid }) => hasRunnableThread(pid));
  }

  /** Lowering the value needs no privilege, down to that of the agent. */
  setOomRank(...[sandbox, { isProtected, memMiBMax }]: Parameters<Lending['setOomRank']>): void {
    const adjustment = isProtected
      ? PROTECTED_OOM_ADJUSTMENT
      : computeOomAdjustment({ cgroupLimits: { cpus: 0, memMiBMax } }, this.deps.cgroups.sharedMiB);
    for (const { pid } of this.deps.listMembers(sandbox))
      tryToWrite(`/proc/${pid}/oom_score_adj`, adjustment);
  }
}
