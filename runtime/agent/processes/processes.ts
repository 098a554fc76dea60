/**
 * Implements the Processes port on Linux. Each command runs in its own session under a wrapper
 * (wrapper.pl), which outlives the agent and records the exit status for agent recovery.
 */

import { join, resolve } from 'node:path';
import type { Logger, TcpEnds } from '#actors/ports/actor.ts';
import type { ExecHandlers, ExecProcess, ProbeResult, ProbeTarget } from '#actors/ports/exec.ts';
import type {
  InputPipe,
  LaunchSpec,
  PipeHandlers,
  ProcessEnd,
  Processes,
  ProcessIdentity,
  ProcessUsage,
  Recipients,
} from '#actors/ports/processes.ts';
import type { TerminalSize } from '#protocol/agents/attachment.ts';
import type { AccountId } from '#protocol/auth/accounts.ts';
import { assert, MesozooError } from '#protocol/core/errors.ts';
import type { TaskSignal } from '#protocol/tasks/spec/signals.ts';
import { wrapSocketAsPipe } from '../../net/pipe.ts';
import { hasPeerEnd } from '../../net/tcp-ends.ts';
import { makeTraversable } from '../../storage/traversable.ts';
import type { CgroupManager } from '../cgroups/cgroup-manager.ts';
import { tryToWrite } from '../cgroups/files.ts';
import { toOomAdjustment } from '../cgroups/oom-score.ts';
import { measureDirectories } from '../host/disk-usage.ts';
import { type UserLookupResult, UserResolver } from '../host/users.ts';
import { type ProcessStat, readBootId, readKernelUnits } from '../linux/proc.ts';
import { ProcessTable } from '../linux/process-table.ts';
import { resizeTerminal } from '../linux/terminal.ts';
import { Prober } from '../prerequisites/prober.ts';
import {
  getCgroupName,
  getRunOfCgroup,
  getWorkDirectory,
  getWorkOfRun,
  isSandboxName,
  listDirectories,
  listSandboxes,
  removeSandbox,
} from '../sandbox/layout.ts';
import { readOutputFile } from '../sandbox/output-file.ts';
import { findStarted, readSandboxEndMs, readStopNote, writeStopNote } from '../sandbox/runs.ts';
import { TemporaryDirectories } from '../sandbox/temporary.ts';
import { Trash } from '../sandbox/trash.ts';
import { prepareLauncher } from '../wrapper/launcher.ts';
import { CommandStarter, type Launched } from './command-starter.ts';
import { CommandTracker } from './command-tracker.ts';
import { TaskConnector } from './connection.ts';
import { type ExecRequest, WrapperExecProcess } from './exec.ts';
import { openInput } from './input.ts';
import { buildWrapperRequest } from './launch-request.ts';
import { LinuxLending } from './lending.ts';
import { probe } from './probe.ts';
import type { HostContext, ProcessTree } from './process-tree.ts';
import type { StopEffect } from './stop-effect.ts';

export class LinuxProcesses implements Processes {
  lending: LinuxLending | undefined;
  private readonly root: string;
  protected readonly hostContext: HostContext;
  readonly trash: Trash;
  private readonly temporary: TemporaryDirectories;
  private readonly tracker: CommandTracker;
  private readonly starter: CommandStarter;
  protected readonly users = new UserResolver();
  protected readonly prober: Prober;
  private readonly connector = new TaskConnector(this.users);
  /** Maps each exec command to the sandbox of the task in which it runs. */
  private readonly execCommands = new Map<ExecProcess, string>();

  /**
   * All sandboxes are stored under `root`, which is created if missing. Without `cgroups`, no
   * cgroup limits are enforced.
   */
  constructor(root: string, log: Logger, cgroups?: CgroupManager) {
    this.root = resolve(root);
    this.hostContext = {
      bootId: readBootId(),
      units: readKernelUnits(),
      table: new ProcessTable(),
      cgroups,
    };
    makeTraversable(this.root);
    prepareLauncher();
    this.prober = new Prober(this.root, this.users);
    this.trash = new Trash(this.root, log);
    this.temporary = new TemporaryDirectories(this.root);
    const { hostContext, temporary, users, prober, trash } = this;
    const shared = { hostContext, temporary, getSandboxPath: this.getSandboxPath.bind(this) };
    this.tracker = new CommandTracker(shared, log);
    this.starter = new CommandStarter({
      ...shared,
      tracker: this.tracker,
      users,
      prober,
      trash,
      canLend: () => this.lending !== undefined,
      removeSandbox: (sandbox) => this.removeSandbox(sandbox),
    });
    for (const name of cgroups?.listAndPrune() ?? [])
      this.tracker.cleanUpIfFinished(getRunOfCgroup(this.root, name));
  }

  /** Call if `CgroupManager.findIdleObstacle` finds none. Until then a revocable launch fails. */
  enableLending(): void {
    const findRun = (sandbox: string) => findStarted(this.getSandboxPath(sandbox))?.run;
    this.lending = new LinuxLending({
      cgroups: this.hostContext.cgroups!,
      listMembers: (sandbox) => this.listStartedMembers(sandbox),
      getCgroupName: (sandbox) =>
        getCgroupName(findRun(sandbox) ?? `${this.getSandboxPath(sandbox)}/run.1`),
    });
  }

  /** Lowering the value needs no privilege, down to that of the agent. */
  protectFromOom(sandbox: string, protectedMiB: number): void {
    const adjustment = toOomAdjustment(protectedMiB, this.hostContext.cgroups?.sharedMiB);
    for (const { pid } of this.listStartedMembers(sandbox))
      tryToWrite(`/proc/${pid}/oom_score_adj`, adjustment);
  }

  /**
   * If nothing has started yet, `find` fences the sandbox: it makes sure that no wrapper can start a
   * command there. That would fail a launch in progress, so we look first.
   */
  private listStartedMembers(sandbox: string): readonly ProcessStat[] {
    return findStarted(this.getSandboxPath(sandbox)) ? this.listMembers(this.find(sandbox)!) : [];
  }

  launch(spec: LaunchSpec, started: (result: Launched) => void): void {
    this.starter.launch(spec, started);
  }

  abandon(sandbox: string): void {
    this.starter.abandon(sandbox);
  }

  watch(sandbox: string, identity: ProcessIdentity, ended: (end: ProcessEnd) => void): void {
    this.tracker.watch(sandbox, identity, (end) => {
      for (const [command, host] of this.execCommands) if (host === sandbox) command.destroy();
      ended(end);
    });
  }

  find(sandbox: string): ProcessIdentity | undefined {
    return this.tracker.find(sandbox);
  }

  signal(identity: ProcessIdentity, signal: TaskSignal, to?: Recipients): void {
    this.tracker.findTree(identity)?.signal(signal, to);
  }

  trackStop(identity: ProcessIdentity): void {
    this.findStopEffect(identity)?.begin();
  }

  endStopTracking(identity: ProcessIdentity): void {
    this.findStopEffect(identity)?.end();
  }

  /** Returns undefined once the command's exit has been reported. */
  protected findStopEffect(identity: ProcessIdentity): StopEffect | undefined {
    return this.tracker.findTree(identity)?.stopEffect;
  }

  usage(identity: ProcessIdentity): ProcessUsage | undefined {
    return this.tracker.findTree(identity)?.usage();
  }

  readonly readOutput: Processes['readOutput'] = (sandbox, stream, offset, length) =>
    readOutputFile(join(getWorkDirectory(this.getSandboxPath(sandbox)), stream), offset, length);

  openInput(sandbox: string, handlers: PipeHandlers): InputPipe | undefined {
    const started = findStarted(this.getSandboxPath(sandbox));
    return started && openInput(started.run, handlers);
  }

  isPeerOf(identity: ProcessIdentity, connection: TcpEnds): boolean {
    return hasPeerEnd(
      this.listMembers(identity).map(({ pid }) => pid),
      connection,
    );
  }

  /** Returns undefined once the command's exit has been reported. */
  protected findRun(identity: ProcessIdentity): string | undefined {
    return this.tracker.findTree(identity)?.started.run;
  }

  /** The main process comes first. */
  protected listMembers(identity: ProcessIdentity, withSteps = false): readonly ProcessStat[] {
    this.hostContext.table.invalidate();
    const tree = this.tracker.findTree(identity);
    return (withSteps ? tree?.addEnteredSteps(tree.members()) : tree?.members()) ?? [];
  }

  setCpuWeight(identity: ProcessIdentity, cpus: number): void {
    this.tracker.findTree(identity)?.group?.setCpuWeight(cpus);
  }

  resize(identity: ProcessIdentity, size: TerminalSize): void {
    const leader = this.tracker.findTree(identity)?.leader();
    if (leader !== undefined) resizeTerminal(leader.terminal, size);
  }

  execInTask(spec: LaunchSpec, handlers: ExecHandlers): ExecProcess {
    const task = {
      getRun: () => this.getRunningTree(spec.sandbox).started.run,
      buildRequest: () => this.buildExecRequest(spec),
    };
    const command: ExecProcess = new WrapperExecProcess(task, spec, {
      ...handlers,
      ended: (end) => {
        this.execCommands.delete(command);
        handlers.ended(end);
      },
    });
    this.execCommands.set(command, spec.sandbox);
    return command;
  }

  probe(account: AccountId | undefined, target: ProbeTarget, done: (result: ProbeResult) => void) {
    const origin = { account, insidePid: this.findNetworkPid(target) };
    return probe(target, () => this.connector.connect(origin, target.host, target.port), done);
  }

  /** Returns a process in whose network the target is, unless the host can reach it. */
  protected findNetworkPid(_target: ProbeTarget): number | undefined {
    return undefined;
  }

  readonly connect: Processes['connect'] = (account, target, handlers) => {
    if (typeof target === 'number')
      return wrapSocketAsPipe(this.connector.forward(account, target), handlers);
    const work = getWorkDirectory(this.getSandboxPath(target.sandbox));
    return wrapSocketAsPipe(this.connector.connectToSocket(account, work, target.name), handlers);
  };

  probeDirectory(...[request, done]: Parameters<Processes['probeDirectory']>): void {
    void this.prober.probe(request).then(done);
  }

  readonly stopNotes = {
    write: (sandbox: string, cause: string) => writeStopNote(this.getSandboxPath(sandbox), cause),
    read: (sandbox: string) => readStopNote(this.getSandboxPath(sandbox)),
  };

  readonly listSandboxes = () => listSandboxes(this.root);
  readonly readSandboxEndMs = (sandbox: string) => readSandboxEndMs(`${this.root}/${sandbox}`);

  readonly measureSandboxes: Processes['measureSandboxes'] = (names, measured) =>
    measureDirectories(this.root, names, measured, (name) =>
      listDirectories(`${this.root}/${name}`),
    );

  removeSandbox(sandbox: string): void {
    removeSandbox(this.getSandboxPath(sandbox), (directory) => this.trash.tryToAdd(directory));
  }

  /** Stops watching; the commands keep running. */
  close(): void {
    this.tracker.close();
    this.starter.close();
  }

  /** Rejects with LAUNCH_FAILED. */
  private async buildExecRequest(spec: LaunchSpec): Promise<ExecRequest> {
    const user = await new Promise<UserLookupResult | undefined>((found) =>
      spec.user === undefined ? found(undefined) : this.users.findKnown(spec.user, found),
    );
    if (user !== undefined && 'failure' in user)
      throw new MesozooError('LAUNCH_FAILED', user.failure);
    const { started, group } = this.getRunningTree(spec.sandbox);
    const [run, work] = [started.run, getWorkOfRun(started.run)];
    const temporary = this.temporary.find(run);
    const entrances = group?.listJoinFiles() ?? [];
    return {
      request: buildWrapperRequest(spec, { run, work, temporary, joinFiles: entrances }, user),
      uid: user?.uid,
    };
  }

  /** Throws LAUNCH_FAILED. */
  private getRunningTree(sandbox: string): ProcessTree {
    const started = findStarted(this.getSandboxPath(sandbox));
    const tree = started && this.tracker.findTree(started.identity);
    if (tree?.leader() === undefined) throw new MesozooError('LAUNCH_FAILED', 'the task has ended');
    return tree;
  }

  protected getSandboxPath(sandbox: string): string {
    assert(isSandboxName(sandbox), `"${sandbox}" is not a valid sandbox name`);
    return `${this.root}/${sandbox}`;
  }
}
