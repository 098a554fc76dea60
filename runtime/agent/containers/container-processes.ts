/**
 * Extends the Processes port to Docker containers and bubblewrap sandboxes. Each is represented by
 * an ordinary process, so output, input, terminals and at-most-once launch work the same for all.
 * For a container, that process is its *relay* (docker/relay.pl), which starts it, copies its
 * streams and exits with it. See docs/design/agents.md#containers.
 */

import { once } from 'node:events';
import { hostname } from 'node:os';
import { join, resolve } from 'node:path';
import type { Capability } from '#actors/agent/model/capabilities.ts';
import type { Logger } from '#actors/ports/actor.ts';
import type { ContainerSpec } from '#actors/ports/containers.ts';
import type { ExecHandlers, ExecProcess, ProbeTarget } from '#actors/ports/exec.ts';
import type {
  FileReplacement,
  LaunchFailure,
  LaunchSpec,
  ProbeRequest,
  ProcessEnd,
  ProcessIdentity,
  ProcessUsage,
  Recipients,
  StopTarget,
} from '#actors/ports/processes.ts';
import type { TerminalSize } from '#protocol/agents/attachment.ts';
import type { ProbeAnswer } from '#protocol/agents/prerequisites.ts';
import { REVOCABLE_ATTRIBUTE, REVOCABLE_IMAGES_ATTRIBUTE } from '#protocol/agents/revocation.ts';
import type { AccountId } from '#protocol/auth/accounts.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { ImageRequest, ImageResult } from '#protocol/services/spec/images.ts';
import type { TaskSignal } from '#protocol/tasks/spec/signals.ts';
import type { CgroupManager } from '../cgroups/cgroup-manager.ts';
import { listAllowedCpus } from '../host/host-load.ts';
import type { RunAsRoot } from '../host/run-as-root.ts';
import type { User, UserLookupResult } from '../host/users.ts';
import type { ProcessStat } from '../linux/proc.ts';
import { isSingleStep } from '../linux/recipients.ts';
import { findReloadTargets } from '../linux/signal-targets.ts';
import { sendSignal } from '../linux/signals.ts';
import { findStepTasks } from '../linux/step-processes.ts';
import { StopRecord } from '../linux/stop-record.ts';
import { Termination } from '../linux/termination.ts';
import { LinuxProcesses } from '../processes/processes.ts';
import { getFullWork, getRecordPath, getWorkDirectory } from '../sandbox/layout.ts';
import { replaceFile } from '../sandbox/replace-file.ts';
import { findStarted, hasGrace, setGrace } from '../sandbox/runs.ts';
import { buildExecSpec, findSandboxCommand, prepareSandbox } from './bubblewrap.ts';
import { ContainerCheckpoint } from './docker/checkpoint.ts';
import { Container, maySignal } from './docker/container.ts';
import type { Engine } from './docker/engine.ts';
import {
  type ContainerOptions,
  createDockerDeps,
  findIdleObstacle,
} from './docker/engine-setup.ts';
import { DockerExec } from './docker/exec.ts';
import { fetchImage } from './docker/image-inspection.ts';
import type { ContainerInventory } from './docker/inventory.ts';
import { KeptImages } from './docker/kept-images.ts';
import { type PreparationDeps, prepareContainer } from './docker/prepare-image.ts';
import type { PrivateNetworks } from './docker/private-networks.ts';
import { type EngineProfile, listEngineCapabilities } from './docker/profile.ts';
import type { PulledImages } from './docker/pulled-images.ts';
import { createRunAsRoot } from './docker/root-programs.ts';
import { toLaunchFailure } from './launch/failure.ts';
import { addWorkingDirectory, buildSourceCreationLines, findMounts } from './launch/mounts.ts';
import type { PreparedLaunch } from './launch/prepared.ts';

const PING_MS = 5_000;
/** A busy engine is slow, and a launch that is given up loses its pull. */
const ENGINE_ANSWER_MS = 30_000;

type Launched = ProcessIdentity | LaunchFailure;

export class ContainerProcesses extends LinuxProcesses {
  readonly engine: Engine;
  readonly networks: PrivateNetworks;
  readonly images: KeptImages;
  readonly keptContainers: Pick<ContainerInventory, 'retain'>;
  readonly pulledImages: PulledImages;
  readonly runAsRoot: RunAsRoot;
  private readonly sandboxesRoot: string;
  private readonly docker: PreparationDeps;
  private readonly closing = new AbortController();
  /** Both maps are keyed by sandbox. */
  private readonly preparing = new Map<string, AbortController>();
  private readonly containers = new Map<string, Container>();
  private readonly terminating = new WeakSet<ProcessIdentity>();
  /** As of the last probe. Undefined if no engine has answered. */
  profile: EngineProfile | undefined;

  constructor(
    root: string,
    log: Logger,
    cgroups: CgroupManager | undefined,
    options: ContainerOptions,
  ) {
    super(root, log, cgroups);
    this.sandboxesRoot = resolve(root);
    const agent = `${hostname()}:${this.sandboxesRoot}`;
    this.docker = createDockerDeps(options, agent, this.sandboxesRoot, log, this.closing.signal);
    this.engine = this.docker.engine;
    this.pulledImages = this.docker.pulled;
    this.keptContainers = this.docker.inventory;
    this.networks = this.docker.networks;
    this.images = new KeptImages(this.docker.engine, agent, log);
    this.runAsRoot = this.trash.runAsRoot = createRunAsRoot(this.docker);
  }

  async probeEngine(): Promise<Capability[]> {
    // An engine that has worked and is only busy gets the time of any other request.
    const timeoutMs = this.profile ? undefined : PING_MS;
    const found = this.engine.socket === 'off' ? OFF : await this.docker.profiler.probe(timeoutMs);
    this.profile = typeof found === 'string' ? undefined : found;
    return listEngineCapabilities(found);
  }

  fetchImage(request: ImageRequest, done: (result: ImageResult) => void): void {
    const { docker, images } = this;
    void fetchImage(docker, images, request, docker.closed).then(this.guardUntilClosed(done));
  }

  /**
   * Enables `lending` as far as the host can enforce idle priority, unless `refusal` gives a reason
   * not to. Call after `probeEngine`.
   */
  probeLending(refusal?: string): [revocable: Capability, ...images: Capability[]] {
    const missing = refusal ?? this.hostContext.cgroups!.findIdleObstacle(listAllowedCpus().length);
    const revocable = { name: REVOCABLE_ATTRIBUTE, missing };
    if (missing !== undefined) return [revocable];
    this.enableLending();
    return [revocable, ...this.probeImageLending()];
  }

  probeImageLending(): Capability[] {
    if (this.profile === undefined || this.lending === undefined) return [];
    const forImages = findIdleObstacle(this.profile, this.lending.yieldsToImages);
    this.lending.runsImages = forImages === undefined;
    return [{ name: REVOCABLE_IMAGES_ATTRIBUTE, missing: forImages }];
  }

  /**
   * Removes this agent's containers that are not watched by the time the engine lists them. Call
   * after `probeEngine`.
   */
  async removeOrphans(): Promise<void> {
    if (this.profile === undefined) return;
    await this.docker.inventory.sweep();
    // The engine may still be creating a container for an agent process that was killed.
    this.docker.inventory.sweepLater();
  }

  override launch(spec: LaunchSpec, started: (result: Launched) => void): void {
    const { container } = spec;
    const obstacle = container && this.prober.findBareMount(spec.prerequisites);
    if (container === undefined) super.launch(spec, started);
    else if (obstacle) setImmediate(started, { failure: obstacle.message, obstacle });
    else if (super.find(spec.sandbox) !== undefined)
      setImmediate(started, { failure: `the sandbox ${spec.sandbox} has been used already` });
    else
      void this.launchIn(container, { ...spec, container: undefined }).then(
        this.guardUntilClosed(started),
      );
  }

  override abandon(sandbox: string, keepsStarted = false): void {
    // The agent passes `keepsStarted` when it gives up a launch only if that has not got as far as
    // its command, as at a shutdown. A container that we track is already starting.
    if (keepsStarted && this.containers.has(sandbox)) return;
    this.preparing.get(sandbox)?.abort();
    super.abandon(sandbox);
  }

  override probeDirectory(request: ProbeRequest, done: (answer: ProbeAnswer) => void): void {
    const { kind } = request;
    if (kind !== 'engine') super.probeDirectory(request, done);
    else
      void this.docker.engine
        .ping(ENGINE_ANSWER_MS)
        .then((message) => done(message === undefined ? {} : { obstacle: { kind, message } }));
  }

  protected override findNetworkPid({ sandbox = '' }: ProbeTarget): number | undefined {
    return this.containers.get(sandbox)?.findRootlessPid();
  }

  override find(sandbox: string): ProcessIdentity | undefined {
    const identity = super.find(sandbox);
    if (identity === undefined) return undefined;
    const container = this.getCheckpoint(sandbox).identity();
    return container === undefined ? identity : { ...identity, container };
  }

  override watch(
    sandbox: string,
    identity: ProcessIdentity,
    ended: (end: ProcessEnd) => void,
  ): void {
    const id = identity.container?.id;
    if (id === undefined) {
      super.watch(sandbox, identity, ended);
      return;
    }
    const { cgroups } = this.hostContext;
    // We track each container that we launch, so an unknown one is from an earlier agent process.
    if (!this.containers.has(sandbox)) cgroups?.restoreContainerParent(sandbox);
    void (this.containers.get(sandbox) ?? this.track(sandbox, id, identity)).ended
      .finally(() => {
        this.containers.delete(sandbox);
        cgroups?.release(sandbox, true);
      })
      .then(this.guardUntilClosed(ended));
  }

  override signal(identity: ProcessIdentity, signal: TaskSignal, to?: Recipients): void {
    const kind = identity.container?.kind;
    // An unwatched container is an orphan, and is removed by the sweep.
    if (kind === 'image') void this.findContainer(identity)?.signal(signal, to);
    else if (kind === undefined || to !== 'command') super.signal(identity, signal, to);
    // In a bubblewrap sandbox, our process is `bwrap`, and the command is its grandchild. `usage`
    // shows that the process still lives, and so that its pid has not been reused.
    else if (super.usage(identity) !== undefined) {
      const pid = findSandboxCommand(identity.pid) ?? 0;
      this.findStopEffect(identity)?.noteSignal(signal, [{ pid }]);
      sendSignal(pid, signal);
    }
  }

  /** See `Processes.terminate`. */
  terminate(
    identity: ProcessIdentity,
    signal: TaskSignal | undefined,
    to: StopTarget = 'topmost',
  ): void {
    if (this.terminating.has(identity)) return;
    this.terminating.add(identity);
    if (identity.container?.kind === 'image')
      void this.findContainer(identity)?.terminate(signal, to);
    else this.terminateProcesses(identity, signal ?? 'SIGTERM', to);
  }

  private terminateProcesses(identity: ProcessIdentity, signal: TaskSignal, to: StopTarget): void {
    const run = this.findRun(identity);
    // The command has ended, and its exit has been reported.
    if (run === undefined) return;
    if (to === 'all') {
      // A restarted agent stops the task again, and many servers take a second signal as an order
      // to abandon their work. SIGTERM to all processes leaves the grace marker on disk, which
      // tells us that it has been sent.
      if (!hasGrace(run)) this.signal(identity, 'SIGTERM');
      return;
    }
    const record = new StopRecord(getRecordPath(run, 'signalled'));
    const listMembers = () => this.listMembers(identity, true);
    // As in Slurm, the children of a step's task get no signal, also after it has exited.
    const isOnlyStep = isSingleStep([identity]) && findStepTasks(listMembers()).length === 0;
    if (to === 'topmost' && !isOnlyStep) {
      // A marker without a record means that all processes have had SIGTERM already.
      if (record.isEmpty && hasGrace(run)) return;
      setGrace(run, true);
      const effect = this.findStopEffect(identity);
      const onSignal = (recipient: ProcessStat) => effect?.noteSignal(signal, [recipient]);
      const deps = { listMembers, record, onSignal, closed: this.closing.signal };
      void new Termination(deps, signal).run();
    } else if (record.isEmpty) {
      record.add(['task']);
      this.signal(identity, signal, 'command');
    }
  }

  /** See `Processes.replaceFiles`. */
  replaceFiles(sandbox: string, files: readonly FileReplacement[]): string | undefined {
    const signals = new Set<TaskSignal>();
    const work = getWorkDirectory(this.getSandboxPath(sandbox));
    try {
      for (const { path, data, signal, isMounted } of files)
        if (replaceFile(work, path, Buffer.from(data), isMounted) && signal) signals.add(signal);
      return undefined;
    } catch (error) {
      return (error as Error).message;
    } finally {
      // The files before a failed one have been replaced. A retry finds them unchanged and would
      // send no signal for them, so we send it now.
      for (const signal of signals) this.signalServer(sandbox, signal);
    }
  }

  private signalServer(sandbox: string, signal: TaskSignal): void {
    const identity = this.find(sandbox);
    if (identity === undefined) return;
    const targets = findReloadTargets(this.listMembers(identity), signal);
    // An agent without root may not signal a container's processes of another account. The signal
    // then goes to the main process, through the engine.
    if (targets.length > 0 && targets.every(maySignal))
      for (const { pid } of targets) sendSignal(pid, signal);
    else this.signal(identity, signal, 'command');
  }

  /** See `Processes.mayLackOutput`. Nobody takes the output of a lost attempt for whole. */
  mayLackOutput(sandbox: string): boolean {
    const checkpoint = this.getCheckpoint(sandbox);
    return checkpoint.has('gap') && checkpoint.read('end')?.kind !== 'vanished';
  }

  override usage(identity: ProcessIdentity): ProcessUsage | undefined {
    return identity.container?.kind === 'image'
      ? this.findContainer(identity)?.usage()
      : super.usage(identity);
  }

  protected override listMembers(identity: ProcessIdentity, withSteps = false) {
    return this.findContainer(identity)?.members() ?? super.listMembers(identity, withSteps);
  }

  override setCpuWeight(identity: ProcessIdentity, cpus: number): void {
    if (identity.container?.kind === 'image') this.findContainer(identity)?.setCpuWeight(cpus);
    else super.setCpuWeight(identity, cpus);
  }

  override resize(identity: ProcessIdentity, size: TerminalSize): void {
    if (identity.container?.kind === 'image') this.findContainer(identity)?.resize(size);
    else super.resize(identity, size);
  }

  override execInTask(spec: LaunchSpec, handlers: ExecHandlers): ExecProcess {
    const { container, sandbox } = spec;
    if (container === undefined) return super.execInTask(spec, handlers);
    if (container.kind === 'sandbox') {
      // Without a start record the task does not run, and the command fails before it uses the pid.
      const pid = findStarted(join(this.sandboxesRoot, sandbox))?.identity.pid ?? 0;
      return super.execInTask(buildExecSpec(pid, spec), handlers);
    }
    const id = this.containers.get(sandbox)?.id;
    return new DockerExec(this.docker.engine, id, spec, handlers);
  }

  override close(): void {
    this.closing.abort();
    for (const controller of this.preparing.values()) controller.abort();
    this.docker.inventory.close();
    super.close();
  }

  private async launchIn(container: ContainerSpec, spec: LaunchSpec): Promise<Launched> {
    const { sandbox } = spec;
    const controller = new AbortController();
    this.preparing.set(sandbox, controller);
    const result = await this.prepare(container, spec, controller.signal)
      .then((prepared) => this.start(prepared, controller.signal))
      .catch(({ message }: Error) => toLaunchFailure(message, container, spec));
    this.preparing.delete(sandbox);
    if ('failure' in result && !this.closing.signal.aborted) {
      this.removeSandbox(sandbox);
      this.hostContext.cgroups?.release(sandbox, true);
    }
    return result;
  }

  private async prepare(
    container: ContainerSpec,
    spec: LaunchSpec,
    signal: AbortSignal,
  ): Promise<PreparedLaunch> {
    // The name service and the file systems may hang.
    const aborted = once(signal, 'abort').then(() => Promise.reject(signal.reason));
    const user = await Promise.race([this.resolveOtherUser(spec.user), aborted]);
    const work = getFullWork(join(this.sandboxesRoot, spec.sandbox));
    const named = addWorkingDirectory(container.mounts, spec.directory);
    const mounts = await Promise.race([findMounts(named, user), aborted]);
    const prelude = [...container.prelude, ...buildSourceCreationLines(mounts, work)];
    const checkpointDirectory = this.getCheckpoint(spec.sandbox).directory;
    const context = { user, work, mounts, prelude, signal, checkpointDirectory };
    if (container.kind === 'sandbox') return prepareSandbox(spec, container, context);
    if (this.docker.engine.socket === 'off') throw new MesozooError('LAUNCH_FAILED', OFF);
    if (!spec.isRevocable) return prepareContainer(this.docker, spec, container, context);
    if (!this.lending?.runsImages)
      throw new MesozooError('LAUNCH_FAILED', 'this agent cannot give a container idle priority');
    const cgroupParent = this.hostContext.cgroups!.createContainerParent(spec.sandbox);
    return prepareContainer(this.docker, spec, container, { ...context, cgroupParent });
  }

  private async start({ created, spec }: PreparedLaunch, signal: AbortSignal): Promise<Launched> {
    const { sandbox, id } = created.identity;
    const checkpoint = this.getCheckpoint(sandbox);
    const launched = await new Promise<Launched>((done) => {
      signal.throwIfAborted();
      checkpoint.write('created', created);
      super.launch(spec, done);
    }).catch(({ message }: Error) => ({ failure: message }));
    if ('failure' in launched) {
      if (id !== undefined) await this.docker.inventory.remove(id, created.kept?.key);
      return launched;
    }
    // A bubblewrap sandbox has no id in the engine, and runs as soon as its process does.
    if (id === undefined) return { ...launched, container: created.identity };
    const container = this.track(sandbox, id, launched);
    signal.addEventListener('abort', () => {
      // `close` aborts this signal too. The container then goes on, for the next agent process.
      if (!this.closing.signal.aborted) container.cancelStart('SIGTERM');
    });
    await container.started;
    const refusal = checkpoint.readStartError();
    if (refusal === undefined)
      return { ...launched, container: checkpoint.identity() ?? created.identity };
    await container.ended;
    this.containers.delete(sandbox);
    throw new MesozooError('LAUNCH_FAILED', refusal);
  }

  private track(sandbox: string, id: string, identity: ProcessIdentity): Container {
    const container = new Container(this.docker, id, this.getCheckpoint(sandbox), {
      ended: new Promise((ended) => super.watch(sandbox, identity, ended)),
      kill: () => super.signal(identity, 'SIGKILL'),
      noteSignal: (...args) => this.findStopEffect(identity)?.noteSignal(...args),
    });
    this.containers.set(sandbox, container);
    return container;
  }

  /** Resolves with undefined for the agent's own account. Rejects with LAUNCH_FAILED. */
  private async resolveOtherUser(account: AccountId | undefined): Promise<User | undefined> {
    if (account === undefined) return undefined;
    const found = await new Promise<UserLookupResult>((done) => this.users.find(account, done));
    if ('failure' in found) throw new MesozooError('LAUNCH_FAILED', found.failure);
    if (found.uid === process.getuid!()) return undefined;
    if (process.getuid!() === 0) return found;
    throw new MesozooError('LAUNCH_FAILED', 'only an agent that runs as root can change the user');
  }

  /**
   * Returns undefined for a plain process or a bubblewrap sandbox. It also does so for a container
   * that has ended, or that an earlier agent process has started and we do not watch.
   */
  private findContainer({ container }: ProcessIdentity): Container | undefined {
    return container && this.containers.get(container.sandbox);
  }

  private getCheckpoint(sandbox: string): ContainerCheckpoint {
    return new ContainerCheckpoint(join(this.sandboxesRoot, sandbox));
  }

  private guardUntilClosed<Result>(handler: (result: Result) => void): (result: Result) => void {
    return (result) => void (this.closing.signal.aborted || handler(result));
  }
}

const OFF = 'this agent cannot run images: it was started with --docker-socket off';
