/**
 * The port Processes, for commands in containers and sandboxes too. Each is launched as a plain process that stands for it,
 * so output, input, terminals and the claim that lets nothing start twice are the same for all:
 * docs/decisions/0035-a-process-stands-for-each-container.md.
 */

import { hostname } from 'node:os';
import { join, resolve } from 'node:path';
import type { Ability } from '../../../actors/agent/resources/abilities.ts';
import type { Logger } from '../../../actors/ports/actor.ts';
import type { ContainerSpec } from '../../../actors/ports/containers.ts';
import type { InsideCommand, InsideHandlers } from '../../../actors/ports/inside.ts';
import type {
  LaunchFailure,
  LaunchSpec,
  ProcessEnd,
  ProcessIdentity,
  ProcessUsage,
} from '../../../actors/ports/processes.ts';
import type { TerminalSize } from '../../../protocol/agents/attachment.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { SignalTarget, TaskSignal } from '../../../protocol/tasks/spec/signals.ts';
import type { Cgroups } from '../cgroups/cgroups.ts';
import { sendSignal } from '../processes/linux/signals.ts';
import type { User, UserAnswer } from '../processes/linux/users.ts';
import { LinuxProcesses } from '../processes/processes.ts';
import { findStarted, workDirectory } from '../processes/sandbox/runs.ts';
import { commandOfSandbox, entering, prepareSandbox, whyNoSandbox } from './bubblewrap.ts';
import { Container, type ContainerDeps } from './docker/container.ts';
import { prepareContainer } from './docker/docker.ts';
import { Engine } from './docker/engine.ts';
import { Exec } from './docker/exec.ts';
import { Inventory } from './docker/inventory.ts';
import { Notes } from './docker/notes.ts';
import type { ListedMount } from './docker/rights.ts';
import { findMounts, makingSources, withDirectory } from './mounts.ts';
import type { Prepared } from './prepared.ts';

const PING_MS = 5_000;
const ENGINE_AWAY_MS = 120_000;
/** The engine starts none with less. */
const MEM_MIB_MIN = 6;

type Launched = ProcessIdentity | LaunchFailure;

export interface ContainerOptions {
  /** Of Docker's engine, or `off`. */
  readonly dockerSocket: string;
  readonly containerMounts?: readonly ListedMount[];
  /** See `ContainerDeps`. */
  readonly engineAwayMs?: number;
}

export class ContainedProcesses extends LinuxProcesses {
  private readonly sandboxesRoot: string;
  private readonly docker: ContainerDeps & { readonly listed: readonly ListedMount[] };
  private readonly closing = new AbortController();
  /** Both by sandbox. */
  private readonly preparing = new Map<string, AbortController>();
  private readonly containers = new Map<string, Container>();
  private hasEngine = false;

  constructor(root: string, log: Logger, cgroups: Cgroups | undefined, options: ContainerOptions) {
    super(root, log, cgroups);
    const { dockerSocket, containerMounts: listed = [], engineAwayMs = ENGINE_AWAY_MS } = options;
    this.sandboxesRoot = resolve(root);
    const engine = new Engine(dockerSocket);
    const inventory = new Inventory(engine, `${hostname()}:${this.sandboxesRoot}`, log);
    this.docker = { engine, inventory, log, listed, engineAwayMs, closed: this.closing.signal };
  }

  /** Tries both. */
  async containerAbilities(): Promise<Ability[]> {
    const [noEngine, noSandbox] = await Promise.all([this.whyNoEngine(), whyNoSandbox()]);
    this.hasEngine = noEngine === undefined;
    return [
      { name: 'docker', missing: noEngine },
      { name: 'sandbox', missing: noSandbox },
    ];
  }

  /** Removes the containers that are not watched by the time the engine has listed them; after `containerAbilities`. */
  async removeOrphans(): Promise<void> {
    if (!this.hasEngine) return;
    await this.docker.inventory.sweep();
    // The engine may still be making one for the agent that was killed.
    this.docker.inventory.sweepLater();
  }

  override launch(spec: LaunchSpec, started: (result: Launched) => void): void {
    const { container } = spec;
    if (container === undefined) super.launch(spec, started);
    else if (super.find(spec.sandbox) !== undefined)
      setImmediate(started, { failure: `the sandbox ${spec.sandbox} has been used already` });
    else
      void this.launchIn(container, { ...spec, container: undefined }).then(
        this.whileOpen(started),
      );
  }

  abandon(sandbox: string): void {
    this.preparing.get(sandbox)?.abort();
  }

  override find(sandbox: string): ProcessIdentity | undefined {
    const identity = super.find(sandbox);
    if (identity === undefined) return undefined;
    const container = this.notesOf(sandbox).identity();
    return container === undefined ? identity : { ...identity, container };
  }

  override watch(
    sandbox: string,
    identity: ProcessIdentity,
    ended: (end: ProcessEnd) => void,
  ): void {
    const id = identity.container?.id;
    if (id === undefined) super.watch(sandbox, identity, ended);
    else
      void (this.containers.get(sandbox) ?? this.follow(sandbox, id, identity)).ended
        .finally(() => this.containers.delete(sandbox))
        .then(this.whileOpen(ended));
  }

  override signal(identity: ProcessIdentity, signal: TaskSignal, to?: SignalTarget): void {
    const kind = identity.container?.kind;
    // One that is not watched is an orphan, and removed as such.
    if (kind === 'image') void this.containerOf(identity)?.signal(signal, to);
    else if (kind === undefined || to !== 'command') super.signal(identity, signal, to);
    else if (super.usage(identity) !== undefined)
      sendSignal(commandOfSandbox(identity.pid) ?? 0, signal);
  }

  override usage(identity: ProcessIdentity): ProcessUsage | undefined {
    return identity.container?.kind === 'image'
      ? this.containerOf(identity)?.usage()
      : super.usage(identity);
  }

  protected override membersOf(identity: ProcessIdentity) {
    return this.containerOf(identity)?.members() ?? super.membersOf(identity);
  }

  override weigh(identity: ProcessIdentity, cpus: number): void {
    if (identity.container?.kind === 'image') this.containerOf(identity)?.weigh(cpus);
    else super.weigh(identity, cpus);
  }

  override resize(identity: ProcessIdentity, size: TerminalSize): void {
    if (identity.container?.kind === 'image') this.containerOf(identity)?.resize(size);
    else super.resize(identity, size);
  }

  override runInside(spec: LaunchSpec, handlers: InsideHandlers): InsideCommand {
    const { container, sandbox } = spec;
    if (container === undefined) return super.runInside(spec, handlers);
    if (container.kind === 'sandbox') {
      const pid = findStarted(join(this.sandboxesRoot, sandbox))?.identity.pid ?? 0;
      return super.runInside(entering(pid, spec), handlers);
    }
    const id = this.containers.get(sandbox)?.id;
    return new Exec(this.docker.engine, id, spec, handlers);
  }

  override close(): void {
    this.closing.abort();
    for (const wanted of this.preparing.values()) wanted.abort();
    this.docker.inventory.close();
    super.close();
  }

  private async launchIn(container: ContainerSpec, spec: LaunchSpec): Promise<Launched> {
    const { sandbox } = spec;
    const wanted = new AbortController();
    this.preparing.set(sandbox, wanted);
    const result = await this.prepare(container, spec, wanted.signal)
      .then((prepared) => this.start(prepared, wanted.signal))
      .catch(({ message }: Error) => failureOf(message, container, spec));
    this.preparing.delete(sandbox);
    if ('failure' in result && !this.closing.signal.aborted) this.removeSandbox(sandbox);
    return result;
  }

  private async prepare(
    container: ContainerSpec,
    spec: LaunchSpec,
    signal: AbortSignal,
  ): Promise<Prepared> {
    const user = await this.otherAccount(spec.user);
    const work = workDirectory(join(this.sandboxesRoot, spec.sandbox));
    const mounts = await findMounts(withDirectory(container.mounts, spec.directory), user);
    const prelude = [...container.prelude, ...makingSources(mounts, work)];
    const place = { user, work, mounts, prelude, signal, notes: this.notesOf(spec.sandbox) };
    if (container.kind === 'sandbox') return prepareSandbox(spec, container, place);
    if (this.docker.engine.socket === 'off') throw new MesozooError('LAUNCH_FAILED', OFF);
    return prepareContainer(this.docker, spec, container, place);
  }

  private async start({ made, spec }: Prepared, signal: AbortSignal): Promise<Launched> {
    const { sandbox, id } = made.identity;
    const notes = this.notesOf(sandbox);
    const launched = await new Promise<Launched>((answer) => {
      signal.throwIfAborted();
      notes.write('made', made);
      super.launch(spec, answer);
    }).catch(({ message }: Error) => ({ failure: message }));
    if ('failure' in launched) {
      if (id !== undefined) await this.docker.inventory.remove(id);
      return launched;
    }
    if (id === undefined) return { ...launched, container: made.identity };
    const container = this.follow(sandbox, id, launched);
    signal.addEventListener('abort', () => {
      if (!this.closing.signal.aborted) void container.signal('SIGTERM');
    });
    await container.begun;
    const refusal = notes.refusal();
    if (refusal === undefined) return { ...launched, container: notes.identity() ?? made.identity };
    await container.ended;
    this.containers.delete(sandbox);
    throw new MesozooError('LAUNCH_FAILED', refusal);
  }

  private follow(sandbox: string, id: string, identity: ProcessIdentity): Container {
    const container = new Container(this.docker, id, this.notesOf(sandbox), {
      ended: new Promise((ended) => super.watch(sandbox, identity, ended)),
      kill: () => super.signal(identity, 'SIGKILL'),
    });
    this.containers.set(sandbox, container);
    return container;
  }

  /** Undefined for the agent's own. Rejects with LAUNCH_FAILED. */
  private async otherAccount(name: string | undefined): Promise<User | undefined> {
    if (name === undefined) return undefined;
    const found = await new Promise<UserAnswer>((done) => this.users.find(name, done));
    if ('failure' in found) throw new MesozooError('LAUNCH_FAILED', found.failure);
    if (found.uid === process.getuid!()) return undefined;
    if (process.getuid!() === 0) return found;
    throw new MesozooError('LAUNCH_FAILED', 'only an agent that runs as root can change the user');
  }

  private async whyNoEngine(): Promise<string | undefined> {
    const { engine } = this.docker;
    if (engine.socket === 'off') return OFF;
    return engine.ask('HEAD /_ping', { silenceMs: PING_MS }).then(
      () => undefined,
      ({ message }: Error) => message,
    );
  }

  private containerOf({ container }: ProcessIdentity): Container | undefined {
    return container && this.containers.get(container.sandbox);
  }

  private notesOf(sandbox: string): Notes {
    return new Notes(join(this.sandboxesRoot, sandbox));
  }

  private whileOpen<Told>(handler: (told: Told) => void): (told: Told) => void {
    return (told) => void (this.closing.signal.aborted || handler(told));
  }
}

const OFF = 'this agent runs no images: it has --docker-socket off';

function failureOf(
  failure: string,
  { kind }: ContainerSpec,
  { bounds }: LaunchSpec,
): LaunchFailure {
  const memMiB = bounds?.memMiBMax ?? MEM_MIB_MIN;
  return kind === 'image' && memMiB < MEM_MIB_MIN
    ? {
        failure: `a container cannot start with ${memMiB} MiB of memory, it needs ${MEM_MIB_MIN} at least: ask for more with --mem`,
        reason: 'REASON_CONTAINER_LIMITATION_MEMORY',
      }
    : { failure, reason: 'REASON_CONTAINER_LAUNCH_FAILED' };
}
