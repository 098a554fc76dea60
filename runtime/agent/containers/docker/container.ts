/** One container of the engine whose relay has been launched, by this agent or a former one: until it is removed. */

import { text } from 'node:stream/consumers';
import { setTimeout as pause } from 'node:timers/promises';
import type { Logger } from '../../../../actors/ports/actor.ts';
import type { ProcessEnd, ProcessUsage } from '../../../../actors/ports/processes.ts';
import type { TerminalSize } from '../../../../protocol/agents/attachment.ts';
import {
  type SignalTarget,
  STEP_VARIABLE,
  type TaskSignal,
} from '../../../../protocol/tasks/spec/signals.ts';
import { cpuSharesOf } from '../../cgroups/settings.ts';
import { ofMemory } from '../../processes/limitation.ts';
import {
  kernelUnits,
  type ProcessStat,
  readEnvironment,
  usageOf,
} from '../../processes/linux/proc.ts';
import { sendSignal, signalName } from '../../processes/linux/signals.ts';
import { releasePins } from '../pins.ts';
import { type Engine, filters, type Inspected } from './engine.ts';
import type { Inventory } from './inventory.ts';
import { listOfMembers, membersIn } from './members.ts';
import type { Made, Notes } from './notes.ts';

const START_LOOK_MS = 10;
const GRACE_LOOK_MS = 50;
const ENGINE_LOOK_MS = 250;
/** The engine may hear that memory ran out after it has heard of the end. */
const LATE_EVENT_MS = 1000;
const KILLED = 137;
/** What an engine says of a container whose end nobody has seen. */
const UNSEEN = 255;
const units = kernelUnits();

export interface ContainerDeps {
  readonly engine: Engine;
  readonly inventory: Inventory;
  readonly log: Logger;
  /** How long the exit code of one that has ended is waited for while the engine is away. */
  readonly engineAwayMs: number;
  /** The agent stops: nothing more is done, and nothing told. */
  readonly closed: AbortSignal;
}

export interface Relay {
  readonly ended: Promise<ProcessEnd>;
  kill(): void;
}

export class Container {
  /** When it has been removed, or the engine is away. */
  readonly ended: Promise<ProcessEnd>;
  /** When the engine has started it, or never will. */
  readonly begun: Promise<void>;
  readonly id: string;
  private readonly deps: ContainerDeps;
  private readonly relay: Relay;
  private weighing = Promise.resolve();
  private readonly notes: Notes;
  private readonly made: Made | undefined;
  private firstPid = 0;
  /** Undefined where its processes cannot be seen from here, as by an agent that runs in a container itself. */
  private list: string | undefined;
  private hasRelay = true;
  private isOver = false;
  private endingSignal: TaskSignal | undefined;
  private readonly used = { cpuSeconds: 0, memBytesMax: 0 };

  constructor(deps: ContainerDeps, id: string, notes: Notes, relay: Relay) {
    this.relay = relay;
    this.deps = deps;
    this.id = id;
    this.notes = notes;
    this.made = notes.read('made');
    deps.inventory.keep(id);
    this.begun = this.awaitStart();
    this.ended = relay.ended.then((end) => this.conclude(end));
  }

  /** As `Processes.signal`. */
  async signal(signal: TaskSignal, to?: SignalTarget): Promise<void> {
    const isEnding = signal === 'SIGKILL' || (signal === 'SIGTERM' && to === undefined);
    if (isEnding) this.endingSignal = signal;
    // A prelude may hang on its file system. A container that starts all the same is removed by force.
    if (isEnding && !this.notes.has('started')) this.relay.kill();
    await this.begun;
    while (!this.isOver && !(await this.deliver(signal, to))) await this.wait(GRACE_LOOK_MS);
  }

  weigh(cpus: number): void {
    const body = { CpuShares: cpuSharesOf(cpus) };
    const update = () => this.deps.engine.ask(`POST /containers/${this.id}/update`, { body });
    // In order, and only the last of those that have waited.
    const weighing: Promise<void> = this.weighing
      .then(() => (this.weighing === weighing ? update() : undefined))
      .catch(({ message: why }: Error) => {
        if (this.hasRelay)
          this.deps.log.warn('a container keeps its former cpu shares', { id: this.id, why });
      });
    this.weighing = weighing;
  }

  resize({ rows, columns }: TerminalSize): void {
    const route = `POST /containers/${this.id}/resize?h=${rows}&w=${columns}`;
    this.deps.engine.ask(route).catch(() => undefined); // it has ended
  }

  members(): readonly ProcessStat[] {
    return membersIn(this.list);
  }

  usage(): ProcessUsage | undefined {
    const members = membersIn(this.list);
    if (this.isOver || (this.list !== undefined && members.length === 0)) return undefined;
    const usage = usageOf(members, units);
    this.used.cpuSeconds = Math.max(this.used.cpuSeconds, usage.cpuSeconds);
    this.used.memBytesMax = Math.max(this.used.memBytesMax, usage.memBytes);
    return usage;
  }

  private async awaitStart(): Promise<void> {
    while (this.hasRelay && !this.notes.has('started')) await this.wait(START_LOOK_MS);
    this.firstPid = this.notes.read('started')?.pid ?? 0;
    this.list = listOfMembers(this.id, this.firstPid);
    const directory = this.made?.pins;
    const why = directory && (await releasePins(this.deps.engine.socket, directory).catch(String));
    if (why) this.deps.log.warn('sources of a container stay mounted', { directory, why });
  }

  // ── Signals ───────────────────────────────────────────────────────────────────────────────────────────────

  /** False: to be tried again. The engine reaches the command alone, and may be away, so it is the second choice. */
  private async deliver(signal: TaskSignal, to: SignalTarget | undefined): Promise<boolean> {
    const members = membersIn(this.list);
    if (this.list === undefined || !members.every(maySignal))
      return this.deps.engine.ask(`POST /containers/${this.id}/kill?signal=${signal}`).then(
        () => true,
        ({ status }) => status !== undefined,
      );
    const own = this.ownOf(members);
    if (own.length === 0) {
      // Its command is yet to be forked, or a former agent has held it for a grace.
      for (const { pid } of members) sendSignal(pid, 'SIGCONT');
      return members.length === 0;
    }
    if (signal === 'SIGTERM' && to === undefined && own.length < members.length) void this.hold();
    const isKill = signal === 'SIGKILL' && (to ?? 'all') === 'all';
    for (const { pid } of isKill ? members : chosen(own, to)) sendSignal(pid, signal);
    return true;
  }

  /**
   * A shell dies of SIGTERM at once, and init would end the container with it, while the server that the shell has started
   * may still be saving. So init stands still until all are gone.
   */
  private async hold(): Promise<void> {
    sendSignal(this.firstPid, 'SIGSTOP');
    while (this.ownOf(membersIn(this.list)).length > 0) await this.wait(GRACE_LOOK_MS);
    for (const { pid } of membersIn(this.list)) sendSignal(pid, 'SIGCONT');
  }

  private ownOf(members: readonly ProcessStat[]): readonly ProcessStat[] {
    return this.made?.hasInit ? members.filter(({ pid }) => pid !== this.firstPid) : members;
  }

  // ── The end ───────────────────────────────────────────────────────────────────────────────────────────────

  private async conclude(ofRelay: ProcessEnd): Promise<ProcessEnd> {
    this.hasRelay = false;
    await this.begun;
    const end = this.notes.read('end') ?? this.refusal() ?? (await this.awaitEnd(ofRelay));
    this.isOver = true;
    await this.wait(0);
    try {
      this.notes.write('end', end);
    } catch (error) {
      this.deps.log.warn('the end of a container could not be noted', { why: String(error) });
    }
    await this.deps.inventory.remove(this.id);
    return end;
  }

  private refusal(): ProcessEnd | undefined {
    const message = this.notes.refusal();
    if (message === undefined) return undefined;
    const limitation = { reason: 'REASON_CONTAINER_LAUNCH_FAILED', message } as const;
    return { kind: 'exited', exitCode: 125, limitation };
  }

  private async awaitEnd(ofRelay: ProcessEnd): Promise<ProcessEnd> {
    let logged: string | undefined;
    const failed = ({ message: why }: Error): undefined => {
      if (why !== logged && !this.deps.closed.aborted)
        this.deps.log.warn('the end of a container is not known yet', { id: this.id, why });
      logged = why;
    };
    for (let seenAtMs = performance.now(); ; await this.wait(ENGINE_LOOK_MS)) {
      const end = await this.askForEnd(ofRelay).catch(failed);
      if (end !== undefined) return end;
      if (membersIn(this.list).length > 0) seenAtMs = performance.now();
      else if (this.endingSignal !== undefined && this.list !== undefined)
        return { kind: 'signalled', signal: this.endingSignal, ...this.used };
      else if (performance.now() - seenAtMs > this.deps.engineAwayMs)
        return lost("Docker's engine is away, and with it the exit status: start the engine");
    }
  }

  /** Undefined: to be asked again. Rejects where the engine is away. */
  private async askForEnd(ofRelay: ProcessEnd): Promise<ProcessEnd | undefined> {
    const { engine, log, closed } = this.deps;
    const state = (await engine.find<Inspected>(`GET /containers/${this.id}/json`))?.State;
    if (state === undefined) return lost('somebody else has removed its container');
    if (state.Running) {
      log.warn('a container runs without its relay: its output is lost', { id: this.id });
      await engine.ask(`POST /containers/${this.id}/wait`, { silenceMs: 0, signal: closed });
      return undefined;
    }
    // The prelude has failed, or the relay was killed.
    if (state.Status === 'created')
      return ofRelay.kind === 'exited' ? ofRelay : { kind: 'vanished' };
    const isUnseen = state.ExitCode === UNSEEN;
    if (isUnseen && ofRelay.kind !== 'exited')
      return ofRelay.kind === 'vanished' ? ofRelay : { kind: 'vanished' };
    if (this.notes.has('interrupted')) {
      const info = await engine.ask<{ LiveRestoreEnabled: boolean }>('GET /info');
      if (isUnseen || !info.LiveRestoreEnabled)
        return lost("Docker's engine was restarted and has ended it; live-restore prevents that");
    }
    const signal = signalName(state.ExitCode - 128);
    const facts = { ...this.used, ...((await this.ranOutOfMemory(state)) && this.memoryFacts()) };
    return signal === undefined
      ? { kind: 'exited', exitCode: state.ExitCode, ...facts }
      : { kind: 'signalled', signal, ...facts };
  }

  private async ranOutOfMemory({ OOMKilled, ExitCode }: Inspected['State']): Promise<boolean> {
    if (this.made?.memBytes === undefined) return false;
    if (OOMKilled || ExitCode !== KILLED || this.endingSignal !== undefined) return OOMKilled;
    const until = (Date.now() + LATE_EVENT_MS) / 1000;
    const wanted = filters({ container: [this.id], event: ['oom'] });
    const events = await this.deps.engine.stream(`GET /events?since=1&until=${until}&${wanted}`);
    return (await text(events)) !== '';
  }

  /** Its cgroup is gone with it; the kernel kills when the peak is the limit. */
  private memoryFacts() {
    const memBytesMax = this.made!.memBytes!;
    const message = ofMemory(memBytesMax, memBytesMax);
    const limitation = { reason: 'REASON_CONTAINER_LIMITATION_MEMORY', message } as const;
    return { memBytesMax, limitation };
  }

  /** For ever once the agent has stopped: the next one goes on. */
  private wait(delayMs: number): Promise<void> {
    return pause(delayMs).then(() =>
      this.deps.closed.aborted ? new Promise(() => undefined) : undefined,
    );
  }
}

function lost(why: string): ProcessEnd {
  return { kind: 'vanished', why };
}

function chosen(own: readonly ProcessStat[], to: SignalTarget = 'all'): readonly ProcessStat[] {
  if (to === 'all') return own;
  if (to === 'command') return own.slice(0, 1);
  return own.filter(({ pid }) => readEnvironment(pid)?.includes(`${STEP_VARIABLE}=`));
}

function maySignal({ pid }: ProcessStat): boolean {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'EPERM';
  }
}
