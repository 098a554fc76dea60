/**
 * Tracks one Docker container from the launch of its relay, by this or an earlier agent process,
 * until its removal. The *relay* (relay.pl) is the host process that starts the container, copies
 * its streams and exits with it. *Init* is the engine's own first process in the container, which
 * forks the command. The container's *members* are its processes, as the host sees them.
 */

import { constants } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as pause } from 'node:timers/promises';
import type { Logger } from '#actors/ports/actor.ts';
import type {
  Limitation,
  ProcessEnd,
  ProcessUsage,
  Recipients,
  StopTarget,
} from '#actors/ports/processes.ts';
import type { TerminalSize } from '#protocol/agents/attachment.ts';
import { flag, optional, record } from '#protocol/core/checks.ts';
import { type TaskSignal, taskSignals } from '#protocol/tasks/spec/signals.ts';
import { toCpuShares } from '../../cgroups/settings.ts';
import { isInOwnedNamespace } from '../../linux/namespaces.ts';
import { type ProcessStat, readKernelUnits, sumUsage } from '../../linux/proc.ts';
import { selectRecipients } from '../../linux/recipients.ts';
import { getSignalName, sendSignal } from '../../linux/signals.ts';
import { StopRecord } from '../../linux/stop-record.ts';
import { Termination } from '../../linux/termination.ts';
import type { StopEffect } from '../../processes/stop-effect.ts';
import { describeLostOutput, formatMemoryLimit } from '../../sandbox/limitation.ts';
import type { CreatedContainer } from '../launch/prepared.ts';
import type { ContainerCheckpoint } from './checkpoint.ts';
import { type Engine, encodeFilters, type Inspected, inspected } from './engine.ts';
import type { ContainerInventory } from './inventory.ts';
import { findMemberList, type MemberList } from './members.ts';

const START_POLL_MS = 10;
const GRACE_POLL_MS = 50;
const ENGINE_POLL_MS = 250;
/**
 * The engine may emit the OOM event after the exit event, and then reports no OOM kill in the
 * container's state. So after a SIGKILL that we did not send, we listen this long for the event.
 */
const LATE_EVENT_MS = 1000;
const KILLED = 137;
const FIRST_REAL_TIME_SIGNAL = 32;
/** The exit code that the engine reports when it did not observe the container's exit. */
const UNKNOWN_EXIT_CODE = 255;
const engineInfo = record({ LiveRestoreEnabled: optional(flag) });
const units = readKernelUnits();

export interface ContainerDeps {
  readonly engine: Engine;
  readonly inventory: ContainerInventory;
  readonly log: Logger;
  /** How long to wait for the exit code of a finished container while the engine is unavailable. */
  readonly engineOutageMs: number;
  /** Aborted when the agent stops; no further actions or callbacks follow. */
  readonly closed: AbortSignal;
}

export interface Relay {
  readonly ended: Promise<ProcessEnd>;
  kill(): void;
  readonly noteSignal: StopEffect['noteSignal'];
}

export class Container {
  /**
   * Resolves when the container has been removed or kept, or the engine has been unavailable for too long.
   */
  readonly ended: Promise<ProcessEnd>;
  /** Resolves when the container has started, or never will. */
  readonly started: Promise<void>;
  readonly id: string;
  private readonly deps: ContainerDeps;
  private readonly relay: Relay;
  private weightUpdate = Promise.resolve();
  private readonly checkpoint: ContainerCheckpoint;
  /** Undefined if the checkpoint's file is damaged, as after a full disk or a power loss. */
  private readonly created: CreatedContainer | undefined;
  /** Stays 0 if the container has not started, or had already exited when the relay looked. */
  private firstPid = 0;
  /** Undefined if the processes are not visible, as when the agent itself runs in a container. */
  private listMembers: MemberList | undefined;
  private hasRelay = true;
  private hasEnded = false;
  private endingSignal: TaskSignal | undefined;
  private readonly used = { cpuSeconds: 0, memBytesMax: 0 };

  constructor(deps: ContainerDeps, id: string, checkpoint: ContainerCheckpoint, relay: Relay) {
    this.relay = relay;
    this.deps = deps;
    this.id = id;
    this.checkpoint = checkpoint;
    this.created = checkpoint.read('created');
    deps.inventory.keep(id);
    this.started = this.awaitStart();
    this.ended = relay.ended.then((end) => this.finalize(end));
  }

  /** See `Processes.signal`. */
  async signal(signal: TaskSignal, to?: Recipients): Promise<void> {
    const isEnding = signal === 'SIGKILL' || (signal === 'SIGTERM' && to === undefined);
    if (isEnding) this.cancelStart(signal);
    await this.started;
    while (!this.hasEnded && !(await this.deliver(signal, to))) await this.wait(GRACE_POLL_MS);
  }

  /** Gives up a start that is not complete, because a prelude may hang on its file system. */
  cancelStart(endingSignal: TaskSignal): void {
    this.endingSignal = endingSignal;
    if (!this.checkpoint.has('started')) this.relay.kill();
  }

  /** See `Processes.terminate`. */
  async terminate(chosen: TaskSignal | undefined, to: StopTarget): Promise<void> {
    const name = chosen ?? normalizeSignal(this.created?.stopSignal ?? 'SIGTERM');
    const signal = taskSignals.find((known) => known === name);
    const record = new StopRecord(join(this.checkpoint.directory, 'signalled'));
    this.cancelStart(signal ?? 'SIGTERM');
    await this.started;
    while (!this.hasEnded) {
      const members = this.members();
      // Only the engine can send the signal if it is a real-time one, or if we cannot see or may
      // not signal the processes. We retry while the engine is unavailable, and also while init has
      // not forked the command yet.
      if (signal === undefined || this.listMembers === undefined || !members.every(maySignal)) {
        // An earlier agent process has sent the signal. Many servers take a second one as an order
        // to abandon their work.
        if (!record.isEmpty) return;
        this.relay.noteSignal(signal ?? 'SIGTERM');
        if (await this.signalByEngine(name)) return record.add(['task']);
      } else if (this.excludeInit(members).length > 0)
        return this.terminateProcesses(signal, to, record);
      else if (await this.deliver('SIGCONT', 'all')) return;
      await this.wait(GRACE_POLL_MS);
    }
  }

  setCpuWeight(cpus: number): void {
    const body = { CpuShares: toCpuShares(cpus) };
    const update = () => this.deps.engine.request(`POST /containers/${this.id}/update`, { body });
    // Serialize updates, and skip those that a later one supersedes.
    const weightUpdate: Promise<void> = this.weightUpdate
      .then(() => (this.weightUpdate === weightUpdate ? update() : undefined))
      .catch(({ message: reason }: Error) => {
        // Once the relay has exited, the container has normally ended, and a failure is expected.
        if (this.hasRelay)
          this.deps.log.warn('failed to update the CPU shares of a container', {
            id: this.id,
            reason,
          });
      });
    this.weightUpdate = weightUpdate;
  }

  resize({ rows, columns }: TerminalSize): void {
    const route = `POST /containers/${this.id}/resize?h=${rows}&w=${columns}`;
    this.deps.engine.request(route).catch(() => undefined); // the container has exited
  }

  members(): readonly ProcessStat[] {
    return this.listMembers?.() ?? [];
  }

  /** Returns the first process if the engine is rootless, and so has its networks in a namespace. */
  findRootlessPid(): number | undefined {
    return this.listMembers && isInOwnedNamespace(this.firstPid) ? this.firstPid : undefined;
  }

  usage(): ProcessUsage | undefined {
    const members = this.members();
    if (this.hasEnded || (this.listMembers !== undefined && members.length === 0)) return undefined;
    const usage = sumUsage(members, units);
    this.used.cpuSeconds = Math.max(this.used.cpuSeconds, usage.cpuSeconds);
    this.used.memBytesMax = Math.max(this.used.memBytesMax, usage.memBytes);
    return usage;
  }

  private async awaitStart(): Promise<void> {
    while (this.hasRelay && !this.checkpoint.has('started')) await this.wait(START_POLL_MS);
    this.firstPid = this.checkpoint.read('started')?.pid ?? 0;
    this.listMembers = findMemberList(this.id, this.firstPid);
  }

  // ── Signals ───────────────────────────────────────────────────────────────────────────────────────────────

  /**
   * Returns false if the caller should retry. The engine is only the fallback: it signals just the
   * main process, and may be unavailable.
   */
  private async deliver(signal: TaskSignal, to: Recipients | undefined): Promise<boolean> {
    const members = this.members();
    if (this.listMembers === undefined || !members.every(maySignal)) {
      this.relay.noteSignal(signal);
      return this.signalByEngine(signal);
    }
    const processes = this.excludeInit(members);
    if (processes.length === 0) {
      // The command is not forked yet, or an earlier agent process stopped init for a grace period.
      for (const { pid } of members) sendSignal(pid, 'SIGCONT');
      return members.length === 0;
    }
    if (signal === 'SIGTERM' && to === undefined && processes.length < members.length)
      void this.pauseInit();
    const recipients = selectRecipients(processes, signal, to ?? 'all');
    const isKill =
      signal === 'SIGKILL' && (to === undefined || recipients.length === processes.length);
    this.relay.noteSignal(signal, recipients);
    for (const { pid } of isKill ? members : recipients) sendSignal(pid, signal);
    return true;
  }

  private terminateProcesses(signal: TaskSignal, to: StopTarget, record: StopRecord): void {
    // Also after an earlier agent process has sent the signal, because init must be continued.
    if (this.created?.hasInit && to !== 'command') void this.pauseInit();
    if (record.has('task')) return;
    const listMembers = () => this.excludeInit(this.members());
    if (to === 'topmost') {
      const onSignal = (recipient: ProcessStat) => this.relay.noteSignal(signal, [recipient]);
      void new Termination(
        { listMembers, record, onSignal, closed: this.deps.closed },
        signal,
      ).run();
      return;
    }
    record.add(['task']);
    const recipients = selectRecipients(listMembers(), signal, to);
    this.relay.noteSignal(signal, recipients);
    for (const { pid } of recipients) sendSignal(pid, signal);
  }

  /** Returns false if the engine is unavailable. */
  private signalByEngine(signal: string): Promise<boolean> {
    const route = `POST /containers/${this.id}/kill?signal=${encodeURIComponent(signal)}` as const;
    return this.deps.engine.request(route).then(
      () => true,
      ({ status }) => status !== undefined,
    );
  }

  /**
   * Stops init until all other processes have exited. Otherwise a shell would die of SIGTERM at
   * once and init would end the container, while a server started by that shell may still be saving
   * its state.
   */
  private async pauseInit(): Promise<void> {
    sendSignal(this.firstPid, 'SIGSTOP');
    while (this.excludeInit(this.members()).length > 0) await this.wait(GRACE_POLL_MS);
    for (const { pid } of this.members()) sendSignal(pid, 'SIGCONT');
  }

  private excludeInit(members: readonly ProcessStat[]): readonly ProcessStat[] {
    return this.created?.hasInit ? members.filter(({ pid }) => pid !== this.firstPid) : members;
  }

  // ── The end ───────────────────────────────────────────────────────────────────────────────────────────────

  private async finalize(relayEnd: ProcessEnd): Promise<ProcessEnd> {
    this.hasRelay = false;
    await this.started;
    // The checkpoint has the end if an earlier agent process recorded it and then stopped.
    const end =
      this.checkpoint.read('end') ?? this.readStartFailure() ?? (await this.awaitEnd(relayEnd));
    this.hasEnded = true;
    // If the agent has stopped meanwhile, this never resolves, and the next one records the end.
    await this.wait(0);
    try {
      this.checkpoint.write('end', end);
    } catch (error) {
      this.deps.log.warn('failed to checkpoint the exit status of a container', {
        reason: String(error),
      });
    }
    await this.deps.inventory.remove(this.id, this.created?.kept?.key);
    return end;
  }

  private readStartFailure(): ProcessEnd | undefined {
    const message = this.checkpoint.readStartError();
    if (message === undefined) return undefined;
    const limitation = { reason: 'REASON_CONTAINER_LAUNCH_FAILED', message } as const;
    return { kind: 'exited', exitCode: 125, limitation };
  }

  private async awaitEnd(relayEnd: ProcessEnd): Promise<ProcessEnd> {
    // The host is shutting down, and the engine has stopped the container. It reports that exit
    // code as if it were the task's own, which would fail the task. We report a lost task instead.
    if (relayEnd.duringShutdown)
      return { kind: 'vanished', duringShutdown: true, atMs: relayEnd.atMs };
    let logged: string | undefined;
    const failed = ({ message: reason }: Error): undefined => {
      if (reason !== logged && !this.deps.closed.aborted)
        this.deps.log.warn('the exit status of a container is not known yet', {
          id: this.id,
          reason,
        });
      logged = reason;
    };
    for (let seenAtMs = performance.now(); ; await this.wait(ENGINE_POLL_MS)) {
      const end = await this.queryEnd(relayEnd).catch(failed);
      if (end !== undefined) return end;
      // The engine gave no result. We wait for as long as the container has processes. Once they
      // are gone, our own signal explains the end, if we sent one; otherwise we wait a limited
      // time.
      if (this.members().length > 0) seenAtMs = performance.now();
      else if (this.endingSignal !== undefined && this.listMembers !== undefined)
        return { kind: 'signalled', signal: this.endingSignal, ...this.used };
      else if (performance.now() - seenAtMs > this.deps.engineOutageMs)
        return lost(
          'the exit status is unknown because the Docker engine is unavailable: start the engine',
        );
    }
  }

  /**
   * Resolves with undefined if the caller should ask again. Rejects if the engine is unavailable.
   */
  private async queryEnd(relayEnd: ProcessEnd): Promise<ProcessEnd | undefined> {
    const { engine, log, closed } = this.deps;
    const state = (await engine.find(`GET /containers/${this.id}/json`, { reply: inspected }))
      ?.State;
    if (state === undefined) return lost('the container was removed outside of mesozoo');
    if (state.Running) {
      log.warn('a container is running without its relay; its output is lost', { id: this.id });
      await engine.request(`POST /containers/${this.id}/wait`, {
        idleTimeoutMs: 0,
        signal: closed,
      });
      return undefined;
    }
    // The prelude failed, or the relay was killed. A kept container still has its last exit code.
    const lastStart = this.created?.kept?.startedAt;
    if (state.Status === 'created' || (lastStart !== undefined && state.StartedAt === lastStart))
      return relayEnd.kind === 'exited' ? relayEnd : { kind: 'vanished' };
    // A program may also exit with this code. If the relay has not exited normally either, as after
    // a crash of the host, we assume that nobody has seen the exit.
    const isUnknown = state.ExitCode === UNKNOWN_EXIT_CODE;
    if (isUnknown && relayEnd.kind !== 'exited')
      return relayEnd.kind === 'vanished' ? relayEnd : { kind: 'vanished' };
    // The relay has seen the engine go down while the container ran. Without live-restore, the
    // engine stops its containers then, so the exit code is not the task's own.
    if (this.checkpoint.has('interrupted')) {
      const info = await engine.request('GET /info', { reply: engineInfo });
      if (isUnknown || !info.LiveRestoreEnabled)
        return lost(
          'the Docker engine was restarted and stopped the container; enable live-restore to prevent this',
        );
    }
    const signal = getSignalName(state.ExitCode - 128);
    const lostOutput = findLostOutput(relayEnd);
    const details = {
      ...this.used,
      ...(relayEnd.kind === 'exited' && relayEnd.isUnaffected && { isUnaffected: true as const }),
      ...(lostOutput && { limitation: lostOutput }),
      ...((await this.ranOutOfMemory(state)) && this.buildOomDetails()),
    };
    return signal === undefined
      ? { kind: 'exited', exitCode: state.ExitCode || (lostOutput ? 1 : 0), ...details }
      : { kind: 'signalled', signal, ...details };
  }

  private async ranOutOfMemory(state: Inspected['State']): Promise<boolean> {
    const { OOMKilled, ExitCode, StartedAt = '' } = state;
    // The container has no memory limit that it could have exceeded.
    if (this.created?.memBytes === undefined) return false;
    if (OOMKilled || ExitCode !== KILLED || this.endingSignal !== undefined) return OOMKilled;
    // A kept container also has the events of its earlier runs.
    const since = Date.parse(StartedAt) / 1000 || 1;
    const until = (Date.now() + LATE_EVENT_MS) / 1000;
    const query = encodeFilters({ container: [this.id], event: ['oom'] });
    const events = await this.deps.engine.stream(
      `GET /events?since=${since}&until=${until}&${query}`,
    );
    return (await text(events)) !== '';
  }

  /** The container's cgroup is already gone, but at an OOM kill the peak equals the limit. */
  private buildOomDetails() {
    const memBytesMax = this.created!.memBytes!;
    const message = formatMemoryLimit(memBytesMax, memBytesMax);
    const limitation = { reason: 'REASON_CONTAINER_LIMITATION_MEMORY', message } as const;
    return { memBytesMax, limitation };
  }

  /** Never resolves once the agent has stopped; the next agent process takes over. */
  private wait(delayMs: number): Promise<void> {
    return pause(delayMs).then(() =>
      this.deps.closed.aborted ? new Promise(() => undefined) : undefined,
    );
  }
}

/** STOPSIGNAL may be `SIGQUIT`, `quit`, `3`, or a real-time signal, which only the engine can send. */
function normalizeSignal(text: string): string {
  if (/^\d+$/.test(text))
    return Number(text) < FIRST_REAL_TIME_SIGNAL ? (getSignalName(Number(text)) ?? text) : text;
  return text.toUpperCase().replace(/^(SIG)?/, 'SIG');
}

/** Returns undefined if the relay has written all of the container's output. */
function findLostOutput(relayEnd: ProcessEnd): Limitation | undefined {
  if (relayEnd.kind === 'signalled') return describeLostOutput(constants.errno.EIO);
  if (relayEnd.kind === 'vanished' || relayEnd.exitCode === 0) return undefined;
  return describeLostOutput(relayEnd.exitCode);
}

function lost(reason: string): ProcessEnd {
  return { kind: 'vanished', reason: reason };
}

export function maySignal({ pid }: ProcessStat): boolean {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'EPERM';
  }
}
