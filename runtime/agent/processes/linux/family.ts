/**
 * A command with all that it has started. Its cgroup says who that is. Without one they are the descendants of its wrapper;
 * and if that was killed too, those in its session and those that still have its sandbox in their environment.
 */
import { dirname } from 'node:path';
import type { ProcessUsage } from '../../../../actors/ports/processes.ts';
import {
  type SignalTarget,
  STEP_VARIABLE,
  type TaskSignal,
} from '../../../../protocol/tasks/spec/signals.ts';
import type { Cgroups } from '../../cgroups/cgroups.ts';
import type { Group } from '../../cgroups/group.ts';
import { groupNameOf, readEnd, type Started, setGrace, workDirectory } from '../sandbox/runs.ts';
import {
  isGone,
  type kernelUnits,
  type ProcessStat,
  readEnvironment,
  readStat,
  usageOf,
} from './proc.ts';
import type { ProcessTable } from './process-table.ts';
import { sendSignal } from './signals.ts';

/** Of the usage of one that seems to sleep: a coarse clock misses a short run. */
const REPEATS_MAX = 60;

export interface Machine {
  readonly bootId: string;
  readonly units: ReturnType<typeof kernelUnits>;
  readonly table: ProcessTable;
  readonly cgroups: Cgroups | undefined;
}

export class Family {
  readonly started: Started;
  /** Its wrapper has told the end, and may have another command by now. */
  hasLeftWrapper = false;
  private readonly machine: Machine;
  private found: { readonly group: Group | undefined } | undefined;
  private lastUsage: ProcessUsage | undefined;
  private repeats = 0;

  constructor(started: Started, machine: Machine) {
    this.started = started;
    this.machine = machine;
  }

  get group(): Group | undefined {
    this.found ??= { group: this.machine.cgroups?.find(groupNameOf(this.started.runDirectory)) };
    return this.found.group;
  }

  /** The command itself, while it lives. */
  leader(): ProcessStat | undefined {
    const stat = this.elder(this.started.identity.pid);
    return stat?.startTime === this.started.startTime ? stat : undefined;
  }

  /** One that was there when the command began, while it lives: a younger one has only been given the same pid. */
  elder(pid: number | undefined): ProcessStat | undefined {
    const stat = this.isOfThisBoot() && pid !== undefined ? readStat(pid) : undefined;
    return isGone(stat) || stat!.startTime > this.started.startTime ? undefined : stat;
  }

  /** Without a cgroup as of the table's last look. */
  members(): ProcessStat[] {
    if (!this.isOfThisBoot()) return [];
    const leader = this.leader();
    const others = this.group?.pids().map(readStat) ?? this.withoutGroup(leader);
    const living = [leader, ...others].filter((stat): stat is ProcessStat => !isGone(stat));
    return [...new Map(living.map((stat) => [stat.pid, stat])).values()];
  }

  /** As `Processes.signal`. */
  signal(signal: TaskSignal, to?: SignalTarget): void {
    if (to === 'command') {
      if (this.leader() !== undefined) sendSignal(this.started.identity.pid, signal);
      return;
    }
    if (to === undefined && (signal === 'SIGTERM' || signal === 'SIGKILL'))
      setGrace(this.started.runDirectory, signal === 'SIGTERM');
    this.machine.table.forget();
    const members = this.members();
    const isStep = ({ pid }: ProcessStat) => readEnvironment(pid)?.includes(`${STEP_VARIABLE}=`);
    const targets =
      (to ?? 'all') === 'all'
        ? targetsOf(members, this.started.identity.pid)
        : members.filter(isStep).map(({ pid }) => pid);
    for (const target of targets) sendSignal(target, signal);
    if (signal === 'SIGKILL') this.wakeWrapper();
  }

  /** Kills what is left. Says whether all was gone already, and its cgroups are too. */
  endRemains(): boolean {
    this.group?.forbidForks();
    const members = this.members();
    for (const target of targetsOf(members, this.started.identity.pid))
      sendSignal(target, 'SIGKILL');
    return members.length === 0 && (this.group?.remove() ?? true);
  }

  /** Undefined once the command itself has ended. */
  usage(): ProcessUsage | undefined {
    const cpuSeconds = this.group?.cpuSeconds();
    // What has not run has neither grown nor ended.
    const hasSlept = cpuSeconds && cpuSeconds === this.lastUsage?.cpuSeconds;
    if (hasSlept && ++this.repeats % REPEATS_MAX > 0) return this.lastUsage;
    const leader = this.leader();
    if (leader === undefined) {
      this.wakeWrapper();
      return undefined;
    }
    const size = this.group?.size();
    if (cpuSeconds !== undefined && size !== undefined) {
      this.lastUsage = { cpuSeconds, ...size };
      return this.lastUsage;
    }
    const members = this.group ? this.members() : this.withoutGroup(leader);
    // It may be younger than the last look.
    return usageOf(
      [leader, ...members.filter(({ pid }) => pid !== leader.pid)],
      this.machine.units,
    );
  }

  /** After the last `usage`. */
  close(): void {
    this.found?.group?.close();
  }

  /** One that somebody has stopped would never tell the end. */
  private wakeWrapper(): void {
    const wrapper = this.elder(this.started.wrapperPid);
    if (wrapper?.state === 'T') sendSignal(wrapper.pid, 'SIGCONT');
  }

  private withoutGroup(leader: ProcessStat | undefined): ProcessStat[] {
    const { table } = this.machine;
    // Nothing was started: whoever has its sandbox is of a later run.
    if (this.started.identity.pid === 0) return [];
    const { wrapperPid, runDirectory, startTime } = this.started;
    const hasWrapper =
      leader === undefined
        ? !this.hasLeftWrapper && this.elder(wrapperPid) && readEnd(runDirectory) === undefined
        : leader.parent === wrapperPid;
    const found = new Set([
      ...(hasWrapper
        ? table.descendantsOf(wrapperPid)
        : table.markedWith(workDirectory(dirname(runDirectory)), startTime)),
      ...(leader === undefined ? [] : table.inSession(leader.pid)),
    ]);
    return [...found].filter((stat) => stat.startTime >= startTime);
  }

  private isOfThisBoot(): boolean {
    return this.started.bootId === this.machine.bootId;
  }
}

/** By process group, which no fork escapes; but not where that may have strangers in it. */
function targetsOf(members: readonly ProcessStat[], command: number): Set<number> {
  const own = new Set([command, ...members.map(({ pid }) => pid)]);
  return new Set(members.map(({ pid, group, session }) => (own.has(session) ? -group : pid)));
}
