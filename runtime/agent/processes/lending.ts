/** Implements the Lending port on Linux. */
import type { HostLoad, Lending } from '#actors/ports/lending.ts';
import type { CgroupManager } from '../cgroups/cgroup-manager.ts';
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
}
