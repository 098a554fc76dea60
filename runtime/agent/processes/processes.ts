/**
 * Implements the Processes port on Linux. Each command runs in its own session under a wrapper
 * (wrapper.pl), which outlives the agent and records the exit status for agent recovery.
 *
 * The wrapper reports the exit to the agent process that launched the command; adopted.ts polls all
 * other commands.
 */

import { lstatSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { Logger, TcpEnds } from '#actors/ports/actor.ts';
import type { ExecHandlers, ExecProcess, ProbeResult, ProbeTarget } from '#actors/ports/exec.ts';
import type {
  InputPipe,
  LaunchFailure,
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
import { type User, type UserLookupResult, UserResolver } from '../host/users.ts';
import { type ProcessStat, readBootId, readKernelUnits } from '../linux/proc.ts';
import { ProcessTable } from '../linux/process-table.ts';
import { prepareTerminals, resizeTerminal } from '../linux/terminal.ts';
import { Prober } from '../prerequisites/prober.ts';
import {
  createRun,
  getCgroupName,
  getFullWork,
  getRunOfCgroup,
  getSandboxOfRun,
  getWorkDirectory,
  getWorkOfRun,
  isSandboxName,
  listDirectories,
  listSandboxes,
  removeSandbox,
} from '../sandbox/layout.ts';
import { parseLimitation } from '../sandbox/limitation.ts';
import { readOutputFile } from '../sandbox/output-file.ts';
import { writeFiles } from '../sandbox/payload-files.ts';
import {
  type ExitRecord,
  findOrFence,
  findStarted,
  parseEnd,
  parseStarted,
  readSandboxEndMs,
  readStarted,
  readStopNote,
  type StartRecord,
  writeStopNote,
} from '../sandbox/runs.ts';
import { TemporaryDirectories } from '../sandbox/temporary.ts';
import { Trash } from '../sandbox/trash.ts';
import { prepareLauncher } from '../wrapper/launcher.ts';
import type { WrapperRequest } from '../wrapper/request.ts';
import { type Job, Wrapper } from '../wrapper/wrapper.ts';
import { WrapperPool } from '../wrapper/wrapper-pool.ts';
import { AdoptedProcessPoller } from './adopted.ts';
import { AutogroupQueue } from './autogroups.ts';
import { TaskConnector } from './connection.ts';
import { type ExecRequest, WrapperExecProcess } from './exec.ts';
import { openInput } from './input.ts';
import { buildWrapperRequest, isOtherAccount, type RunContext } from './launch-request.ts';
import { LinuxLending } from './lending.ts';
import { PendingLaunch } from './pending-launch.ts';
import { probe } from './probe.ts';
import { type HostContext, ProcessTree } from './process-tree.ts';
import type { StopEffect } from './stop-effect.ts';

const TEMPORARY_CHECK_MS = 5_000;

type Launched = ProcessIdentity | LaunchFailure;

/** A command whose wrapper is connected to this process. */
interface Child {
  readonly tree: ProcessTree;
  /** The exit status that the wrapper reported. */
  record?: ExitRecord;
  onExit?: () => void;
}

export class LinuxProcesses implements Processes {
  lending: LinuxLending | undefined;
  private readonly root: string;
  protected readonly hostContext: HostContext;
  readonly trash: Trash;
  private readonly temporary: TemporaryDirectories;
  private readonly adopted: AdoptedProcessPoller;
  protected readonly users = new UserResolver();
  protected readonly prober: Prober;
  private readonly connector = new TaskConnector(this.users);
  /** Keyed by sandbox. */
  private readonly launches = new Map<string, PendingLaunch>();
  private readonly autogroups = new AutogroupQueue();
  private readonly wrappers = new WrapperPool();
  /** Keyed by sandbox. */
  private readonly children = new Map<string, Child>();
  /**
   * Every launched or watched command until its exit is reported, and those in `unwatched`; keyed by
   * `getIdentityKey`.
   */
  private readonly trees = new Map<string, ProcessTree>();
  /** The commands that `find` has found running, until they exit or are watched. */
  private readonly unwatched = new Set<ProcessTree>();
  /** Maps each exec command to the sandbox of the task in which it runs. */
  private readonly execCommands = new Map<ExecProcess, string>();
  /** The runs whose link to TMPDIR was restored, perhaps just after their wrapper had removed it. */
  private readonly relinked = new Set<string>();
  private readonly temporaryTimer = setInterval(() => {
    for (const tree of this.unwatched) if (tree.leader() === undefined) this.forget(tree);
    for (const { started } of this.trees.values()) {
      if (this.temporary.restoreLink(started.run)) this.relinked.add(started.run);
      this.temporary.protect(started.run);
    }
  }, TEMPORARY_CHECK_MS).unref();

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
    this.adopted = new AdoptedProcessPoller(this.hostContext.table, log);
    for (const name of cgroups?.listAndPrune() ?? [])
      this.cleanUpIfFinished(getRunOfCgroup(this.root, name));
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
    const { sandbox, user, prerequisites } = spec;
    if (findOrFence(this.getSandboxPath(sandbox)) !== undefined) {
      setImmediate(started, { failure: `the sandbox ${sandbox} has been used already` });
      return;
    }
    const launch = new PendingLaunch(this.getSandboxPath(sandbox), started);
    this.launches.set(sandbox, launch);
    const done = (result: Launched) => {
      this.launches.delete(sandbox);
      // The sandbox holds nothing useful, and nothing would remove it later.
      if ('failure' in result) {
        this.removeSandbox(sandbox);
        this.hostContext.cgroups?.release(sandbox);
      }
      // `lacking` is set if the wrapper has found one of the launch's directories missing or
      // broken.
      const { index = 0, verdict } = launch.job?.lacking ?? {};
      const obstacle = verdict && this.prober.toObstacle(prerequisites![index]!, verdict);
      launch.finish(obstacle ? { failure: obstacle.message, obstacle } : result);
    };
    const spawnAs = (found?: UserLookupResult) => {
      const obstacle = this.prober.findBareMount(prerequisites);
      try {
        if (found !== undefined && 'failure' in found) setImmediate(done, found);
        else if (obstacle) setImmediate(done, { failure: obstacle.message, obstacle });
        else launch.begin(() => this.spawn(spec, found, done));
      } catch (error) {
        setImmediate(done, { failure: (error as Error).message });
      }
    };
    if (user === undefined) spawnAs();
    else this.users.find(user, spawnAs);
  }

  abandon(sandbox: string): void {
    this.launches.get(sandbox)?.abandon();
  }

  watch(sandbox: string, identity: ProcessIdentity, ended: (end: ProcessEnd) => void): void {
    const child = this.children.get(sandbox);
    const started = child?.tree.started ?? findStarted(this.getSandboxPath(sandbox));
    if (started === undefined || started.identity.startedAt !== identity.startedAt) {
      // The run directory was deleted or lost in a host crash, so the exit status is unknown.
      setImmediate(ended, { kind: 'vanished' } satisfies ProcessEnd);
      return;
    }
    const tree = this.getProcessTree(started);
    this.unwatched.delete(tree);
    const finish = (end: ProcessEnd) => {
      this.forget(tree);
      this.hostContext.cgroups?.release(sandbox);
      for (const [command, host] of this.execCommands) if (host === sandbox) command.destroy();
      // The wrapper normally removes the temporary directory, but not if it has ended without a
      // record.
      if (this.relinked.delete(started.run) || end.kind === 'vanished')
        this.temporary.remove(started.run);
      const isOwn = end.kind !== 'vanished' && !end.duringShutdown && tree.stopEffect.isUnaffected;
      ended(isOwn ? { ...end, isUnaffected: true } : end);
    };
    // An earlier agent process has launched the command, so no wrapper will report its exit to us.
    if (child === undefined) {
      this.adopted.add(tree, finish);
      return;
    }
    child.onExit = () => {
      this.children.delete(sandbox);
      // Without a clean record, the wrapper was killed or could not kill every process. The poller
      // then waits for the command, or kills what remains, before we report the end.
      if (child.record?.isClean) finish(child.record.end);
      else this.adopted.add(tree, finish, child.record);
    };
    // A short command may have ended before the caller began to watch it.
    if (tree.hasLeftWrapper) setImmediate(child.onExit);
  }

  find(sandbox: string): ProcessIdentity | undefined {
    const started = findOrFence(this.getSandboxPath(sandbox));
    if (started === undefined) return undefined;
    const key = getIdentityKey(started.identity);
    // Most kept sandboxes have ended long ago. Nobody will watch them, so nothing would remove them.
    if (!this.trees.has(key) && new ProcessTree(started, this.hostContext).leader() !== undefined)
      this.unwatched.add(this.getProcessTree(started));
    return started.identity;
  }

  signal(identity: ProcessIdentity, signal: TaskSignal, to?: Recipients): void {
    this.trees.get(getIdentityKey(identity))?.signal(signal, to);
  }

  trackStop(identity: ProcessIdentity): void {
    this.findStopEffect(identity)?.begin();
  }

  /** Returns undefined once the command's exit has been reported. */
  protected findStopEffect(identity: ProcessIdentity): StopEffect | undefined {
    return this.trees.get(getIdentityKey(identity))?.stopEffect;
  }

  usage(identity: ProcessIdentity): ProcessUsage | undefined {
    return this.trees.get(getIdentityKey(identity))?.usage();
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
    return this.trees.get(getIdentityKey(identity))?.started.run;
  }

  /** The main process comes first. */
  protected listMembers(identity: ProcessIdentity, withSteps = false): readonly ProcessStat[] {
    this.hostContext.table.invalidate();
    const tree = this.trees.get(getIdentityKey(identity));
    return (withSteps ? tree?.addEnteredSteps(tree.members()) : tree?.members()) ?? [];
  }

  setCpuWeight(identity: ProcessIdentity, cpus: number): void {
    this.trees.get(getIdentityKey(identity))?.group?.setCpuWeight(cpus);
  }

  resize(identity: ProcessIdentity, size: TerminalSize): void {
    const leader = this.trees.get(getIdentityKey(identity))?.leader();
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
    clearInterval(this.temporaryTimer);
    this.adopted.stop();
    for (const tree of this.trees.values()) tree.close();
    this.wrappers.close();
  }

  // ── Launching ─────────────────────────────────────────────────────────────────────────────────────────────

  private spawn(
    spec: LaunchSpec,
    user: User | undefined,
    started: (result: Launched) => void,
  ): Job {
    const context = this.prepareRun(spec, user);
    const { run } = context;
    const job = this.createJob(
      spec.sandbox,
      run,
      buildWrapperRequest(spec, context, user),
      started,
    );
    if (spec.files !== undefined) writeFiles(context.work, spec.files, user);
    const { input } = spec;
    if (input === undefined) this.wrappers.submit(job);
    else if (input === 'stream') new Wrapper({ shell: ['stream.sh', run] }).submit(job);
    else {
      prepareTerminals();
      const terminal = [input.rows, input.columns, user?.uid ?? ''].map(String);
      new Wrapper({ shell: ['terminal.sh', run, ...terminal] }).submit(job);
    }
    return job;
  }

  private prepareRun(spec: LaunchSpec, user: User | undefined): RunContext {
    if (spec.isRevocable && this.lending === undefined)
      throw new MesozooError('LAUNCH_FAILED', 'this agent cannot enforce idle priority');
    const sandbox = this.getSandboxPath(spec.sandbox);
    const work = getFullWork(sandbox);
    // An interrupted launch already gave the directory to the user, who may have planted links
    // where root is about to write.
    if (isOtherAccount(user) && lstatSync(work, { throwIfNoEntry: false })?.uid === user.uid)
      this.trash.add(work);
    const mayBeCompact = spec.input === undefined;
    const run = createRun(sandbox, mayBeCompact, (directory) => this.trash.add(directory));
    const temporary = this.temporary.choose(run, isOtherAccount(user));
    return {
      run,
      work: getWorkOfRun(run),
      temporary,
      groups: this.hostContext.cgroups?.buildRequest(getCgroupName(run), spec),
      sharedMiB: this.hostContext.cgroups?.sharedMiB,
    };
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
    const tree = started && this.trees.get(getIdentityKey(started.identity));
    if (tree?.leader() === undefined) throw new MesozooError('LAUNCH_FAILED', 'the task has ended');
    return tree;
  }

  private createJob(
    sandbox: string,
    run: string,
    request: WrapperRequest,
    done: (result: Launched) => void,
  ): Job {
    let child: Child;
    return {
      request,
      failed: (failure, record) => {
        // Without an exit record the wrapper was killed, and may have left cgroups behind.
        if (record === undefined) this.cleanUpIfFinished(run);
        const exceeded = parseLimitation(record ?? '');
        const duringShutdown = record !== undefined && parseEnd(record).end.duringShutdown;
        done(
          exceeded === undefined
            ? { failure, ...(duringShutdown && { duringShutdown }) }
            : { failure: exceeded.message, reason: exceeded.reason },
        );
      },
      started: (record) => {
        const tree = this.getProcessTree(parseStarted(run, record));
        child = { tree };
        this.temporary.protect(run);
        this.autogroups.add(tree);
        this.children.set(sandbox, child);
        done(tree.started.identity);
      },
      ended: (record) => {
        child.tree.hasLeftWrapper = true;
        if (record !== undefined) child.record = parseEnd(record);
        child.onExit?.();
      },
    };
  }

  /**
   * Cleans up after a wrapper that was killed before its command started or after it exited, or
   * whose sandbox is gone.
   */
  private cleanUpIfFinished(run: string): void {
    const started = readStarted(run);
    // Without a start record, pid 0 stands for a command that never started. Its tree has no
    // process, but finds the cgroups that the wrapper has created.
    const tree = new ProcessTree(
      started ?? parseStarted(run, `0 0 0 ${this.hostContext.bootId}`),
      this.hostContext,
    );
    if (tree.leader() !== undefined) return;
    // Fence off a wrapper that is still starting, so that it cannot use cgroups that are being
    // removed.
    if (started === undefined && findOrFence(getSandboxOfRun(run))?.run === run) return;
    this.adopted.add(tree, () => this.temporary.remove(run));
  }

  private getProcessTree(started: StartRecord): ProcessTree {
    const key = getIdentityKey(started.identity);
    return this.trees.getOrInsertComputed(key, () => new ProcessTree(started, this.hostContext));
  }

  private forget(tree: ProcessTree): void {
    tree.close();
    this.trees.delete(getIdentityKey(tree.started.identity));
    this.unwatched.delete(tree);
  }

  protected getSandboxPath(sandbox: string): string {
    assert(isSandboxName(sandbox), `"${sandbox}" is not a valid sandbox name`);
    return `${this.root}/${sandbox}`;
  }
}

function getIdentityKey({ pid, startedAt }: ProcessIdentity): string {
  return `${pid} ${startedAt}`;
}
