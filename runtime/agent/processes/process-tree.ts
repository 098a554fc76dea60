/**
 * A command and all its descendants. Membership comes from the command's cgroup. Without a cgroup,
 * the members are the wrapper's descendants; if the wrapper was killed too, they are the processes
 * in the command's session or with its sandbox in their environment.
 */
import { basename } from 'node:path';
import type { ProcessUsage, Recipients } from '#actors/ports/processes.ts';
import type { TaskSignal } from '#protocol/tasks/spec/signals.ts';
import type { Cgroup } from '../cgroups/cgroup.ts';
import type { CgroupManager } from '../cgroups/cgroup-manager.ts';
import {
  isGone,
  type ProcessStat,
  type readKernelUnits,
  readStat,
  sumUsage,
} from '../linux/proc.ts';
import type { ProcessTable } from '../linux/process-table.ts';
import { selectRecipients } from '../linux/recipients.ts';
import { sendSignal } from '../linux/signals.ts';
import { isSrun } from '../linux/step-processes.ts';
import { getCgroupName, getSandboxOfRun, getWorkOfRun } from '../sandbox/layout.ts';
import { readEnd, type StartRecord, setGrace } from '../sandbox/runs.ts';
import { StopEffect } from './stop-effect.ts';

/**
 * While a command's CPU time stands still, we reuse its last usage instead of reading it. A coarse
 * CPU clock can miss a short burst, so every so many samples we read it anyway.
 */
const REPEATS_MAX = 60;

export interface HostContext {
  readonly bootId: string;
  readonly units: ReturnType<typeof readKernelUnits>;
  readonly table: ProcessTable;
  readonly cgroups: CgroupManager | undefined;
}

export class ProcessTree {
  readonly started: StartRecord;
  readonly stopEffect: StopEffect;
  /** The wrapper has reported the exit, and may be running another command by now. */
  hasLeftWrapper = false;
  private readonly hostContext: HostContext;
  private found: { readonly group: Cgroup | undefined } | undefined;
  private lastUsage: ProcessUsage | undefined;
  private repeats = 0;

  constructor(started: StartRecord, hostContext: HostContext) {
    this.started = started;
    this.hostContext = hostContext;
    this.stopEffect = new StopEffect(started.run, () => this.leader() !== undefined);
  }

  /** Undefined if cgroups are turned off or unusable, or were removed before our first look. */
  get group(): Cgroup | undefined {
    const { run } = this.started;
    this.found ??= {
      group: this.hostContext.cgroups?.find(basename(getSandboxOfRun(run)), getCgroupName(run)),
    };
    return this.found.group;
  }

  /** Returns the command's main process while it is alive. */
  leader(): ProcessStat | undefined {
    const stat = this.findPredating(this.started.identity.pid);
    return stat?.startTime === this.started.startTime ? stat : undefined;
  }

  /**
   * Returns the live process `pid` if it is no younger than the command. A younger process has
   * merely reused the pid.
   */
  findPredating(pid: number | undefined): ProcessStat | undefined {
    const stat = this.isOfThisBoot() && pid !== undefined ? readStat(pid) : undefined;
    return isGone(stat) || stat!.startTime > this.started.startTime ? undefined : stat;
  }

  /** Without a cgroup, the result is as of the process table's last scan. */
  members(): ProcessStat[] {
    if (!this.isOfThisBoot()) return [];
    const leader = this.leader();
    const others = this.group?.pids().map(readStat) ?? this.findMembersWithoutCgroup(leader);
    const living = [leader, ...others].filter((stat): stat is ProcessStat => !isGone(stat));
    return [...new Map(living.map((stat) => [stat.pid, stat])).values()];
  }

  /** See `Processes.signal`. */
  signal(signal: TaskSignal, to?: Recipients): void {
    if (to === 'command') {
      this.stopEffect.noteSignal(signal, [this.started.identity]);
      if (this.leader() !== undefined) sendSignal(this.started.identity.pid, signal);
      return;
    }
    // Without `to`, these two signals are the agent's own steps in stopping the task. During the
    // grace period between them, the wrapper spares the processes that outlive the main one.
    if (to === undefined && (signal === 'SIGTERM' || signal === 'SIGKILL'))
      setGrace(this.started.run, signal === 'SIGTERM');
    this.hostContext.table.invalidate();
    const members = this.members();
    const all = to === undefined ? members : this.addEnteredSteps(members);
    const recipients = to === undefined ? all : selectRecipients(all, signal, to);
    const targets =
      recipients.length === all.length && to !== 'handlers'
        ? selectSignalTargets(all, this.started.identity.pid)
        : recipients.map(({ pid }) => pid);
    this.stopEffect.noteSignal(signal, recipients);
    for (const target of targets) sendSignal(target, signal);
    if (signal === 'SIGKILL') this.wakeWrapper();
  }

  /** Kills the remaining processes. Returns true if there were none and the cgroups are removed. */
  killRemaining(): boolean {
    this.group?.forbidForks();
    const members = this.members();
    for (const target of selectSignalTargets(members, this.started.identity.pid))
      sendSignal(target, 'SIGKILL');
    return members.length === 0 && (this.group?.remove() ?? true);
  }

  /** Returns undefined once the main process has exited. */
  usage(): ProcessUsage | undefined {
    const cpuSeconds = this.group?.cpuSeconds();
    // A command that used no CPU time has neither grown nor exited.
    const wasIdle = cpuSeconds && cpuSeconds === this.lastUsage?.cpuSeconds;
    if (wasIdle && ++this.repeats % REPEATS_MAX > 0) return this.lastUsage;
    const leader = this.leader();
    if (leader === undefined) {
      this.wakeWrapper();
      return undefined;
    }
    const size = this.group?.readMemoryUsage();
    if (cpuSeconds !== undefined && size !== undefined) {
      this.lastUsage = { cpuSeconds, ...size };
      return this.lastUsage;
    }
    const members = this.group ? this.members() : this.findMembersWithoutCgroup(leader);
    // The main process may be newer than the last scan.
    return sumUsage(
      [leader, ...members.filter(({ pid }) => pid !== leader.pid)],
      this.hostContext.units,
    );
  }

  /** Call after the last `usage`. */
  close(): void {
    this.found?.group?.close();
  }

  /** Without a cgroup, a step that an exec command started is not among the members. */
  addEnteredSteps(members: ProcessStat[]): ProcessStat[] {
    if (this.group !== undefined || this.leader() === undefined) return members;
    const { table } = this.hostContext;
    const { run, startTime } = this.started;
    const entered = table
      .listBySandbox(getWorkOfRun(run), startTime)
      .filter(isSrun)
      .flatMap(({ pid }) => table.listDescendants(pid));
    return [...new Map([...members, ...entered].map((stat) => [stat.pid, stat])).values()];
  }

  /** A task can send SIGSTOP to its parent, the wrapper, which would then never report the exit. */
  private wakeWrapper(): void {
    const wrapper = this.findPredating(this.started.wrapperPid);
    if (wrapper?.state === 'T') sendSignal(wrapper.pid, 'SIGCONT');
  }

  private findMembersWithoutCgroup(leader: ProcessStat | undefined): ProcessStat[] {
    const { table } = this.hostContext;
    // This run started nothing, so any process with its sandbox belongs to a later run.
    if (this.started.identity.pid === 0) return [];
    const { wrapperPid, run, startTime } = this.started;
    // A wrapper is reused, so its descendants belong to this command only until it has recorded the
    // exit. If the main process has another parent, the wrapper was killed.
    const hasWrapper =
      leader === undefined
        ? !this.hasLeftWrapper && this.findPredating(wrapperPid) && readEnd(run) === undefined
        : leader.parent === wrapperPid;
    // The copier of the output is no member. Only it stays in the wrapper's session.
    const wrapperSession = hasWrapper && readStat(wrapperPid)?.session;
    const found = new Set([
      ...(hasWrapper
        ? table.listDescendants(wrapperPid).filter(({ session }) => session !== wrapperSession)
        : table.listBySandbox(getWorkOfRun(run), startTime)),
      ...(leader === undefined ? [] : table.listSession(leader.pid)),
    ]);
    return [...found].filter((stat) => stat.startTime >= startTime);
  }

  /** False for a command that was recorded before a reboot, whose pids now mean other processes. */
  isOfThisBoot(): boolean {
    return this.started.bootId === this.hostContext.bootId;
  }
}

/**
 * Targets process groups, so that a concurrent fork cannot escape, except groups that may contain
 * unrelated processes.
 */
function selectSignalTargets(members: readonly ProcessStat[], command: number): Set<number> {
  const own = new Set([command, ...members.map(({ pid }) => pid)]);
  return new Set(members.map(({ pid, group, session }) => (own.has(session) ? -group : pid)));
}
