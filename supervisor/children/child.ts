/**
 * A supervised process. The statechart machines/supervisor/child.ts owns its state and decides when
 * to spawn, restart and kill; this class performs those effects. The process runs in its own
 * session, so Ctrl-C does not reach it.
 */
import { ChildProcess, spawn } from 'node:child_process';
import { Lifecycle } from '#actors/core/lifecycle.ts';
import type { Inspection } from '#actors/ports/inspection.ts';
import { type ChildContext, childMachine } from '#machines/supervisor/child.ts';
import type { HostFinding } from '#protocol/cluster/host-report.ts';
import { systemClock } from '#runtime/basics/clock.ts';
import { raisePriority } from '#runtime/basics/cpu-priority.ts';
import { spawnWithLog } from '#runtime/basics/log-file.ts';
import {
  EXIT_DUPLICATE_IDENTITY,
  EXIT_UNSUPPORTED_FORMAT,
  fatalExitCodes,
} from '#runtime/process/exit-codes.ts';
import { type ProcessIdentity, readStartTime } from '../core/process-identity.ts';
import { adoptProcess } from './adopted-process.ts';
import { readCrashReason } from './log-file.ts';

/** Fewer exits in a row may be a passing fault, which the restarts have dealt with. */
const CRASH_LOOP_EXITS = 5;

export interface ChildSpec {
  /** For example `coord-1`. */
  readonly name: string;
  /** Called at every start, because the first start has other arguments than a restart. */
  command(): readonly string[];
  readonly env: Readonly<Record<string, string | undefined>>;
  /** The path of the log file, which receives stdout and stderr. */
  readonly log: string;
}

/** An exit that the supervisor did not request. */
export interface ChildExit {
  readonly name: string;
  /** For example `exit code 70` or `SIGKILL`. */
  readonly status: string;
  /** The cause from the crash record in the log, if there is one: `DISK_FULL: …`. */
  readonly reason?: string;
  readonly log: string;
  /** The number of exits since the process was last stable, including this one. */
  readonly exitsInARow: number;
  readonly hasUnsupportedFormat?: true;
  readonly isDuplicate?: true;
  /** Undefined after a fatal exit code, which a restart would only repeat. */
  readonly restartInMs?: number;
}

export interface ChildEvents {
  /**
   * Called after a process has started or exited. For an unexpected exit, `onExit` is called first.
   */
  onChange(): void;
  onExit(exit: ChildExit): void;
  /**
   * Called first after every exit, requested or not, and before another process can start. `cause`
   * is for all users, such as `exit code 74 (DISK_FULL)`. `state` is the chart's.
   */
  onProcessEnded?(cause: string, state: string): void;
}

export class Child {
  readonly name: string;
  /** The pid and start time of the current process; undefined while none runs. */
  identity: ProcessIdentity | undefined;
  private readonly spec: ChildSpec;
  private readonly events: ChildEvents;
  private readonly lifecycle: Lifecycle<typeof childMachine>;
  private process: { kill(signal: NodeJS.Signals): unknown } | undefined;
  private exitsInARow = 0;
  private readonly stopWaiters: (() => void)[] = [];

  constructor(spec: ChildSpec, events: ChildEvents, inspection?: Inspection) {
    this.name = spec.name;
    this.spec = spec;
    this.events = events;
    const machine = childMachine.provide({
      actions: {
        spawn: () => this.spawn(),
        sendStopSignal: ({ event }) => {
          if (event.type === 'STOP_REQUESTED') this.signal(event.signal as NodeJS.Signals);
          // A suspended process handles the signal only after it is resumed.
          this.signal('SIGCONT');
        },
        sendKillSignal: () => this.signal('SIGKILL'),
      },
    });
    this.lifecycle = new Lifecycle(machine, {
      id: `child.${spec.name}`,
      clock: systemClock,
      inspection,
    });
  }

  /** Starts the process now. Does nothing while a process exists. */
  start(): void {
    this.lifecycle.trySend({ type: 'START_REQUESTED' });
  }

  /** Before the first start: takes over a process of the previous supervisor, instead of spawning. */
  adopt(identity: ProcessIdentity): void {
    this.identity = identity;
    this.process = adoptProcess(identity, () => this.onExit('status unknown'));
  }

  get isAdopted(): boolean {
    return this.process !== undefined && !(this.process instanceof ChildProcess);
  }

  /** Returns a finding after a fatal exit, and in a crash loop until a process has become stable. */
  inspect(): HostFinding[] {
    const isLooping = this.backoffMs > 0 && this.exitsInARow >= CRASH_LOOP_EXITS;
    const hasFailed = this.lifecycle.matches('failed');
    if (!isLooping && !hasFailed) return [];
    const what = hasFailed ? 'is not restarted after a fatal error' : 'keeps exiting';
    const message = `${this.name} ${what} (log: ${this.spec.log})`;
    return [{ code: 'SERVER_FAILING', severity: 'warning', key: this.name, message }];
  }

  signal(signal: NodeJS.Signals): void {
    this.process?.kill(signal);
  }

  /**
   * Sends `signal`, and SIGKILL after `graceMs`. Resolves when the process has exited. It is not
   * restarted.
   */
  async stop(graceMs: number, signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    this.lifecycle.trySend({ type: 'STOP_REQUESTED', signal, graceMs });
    if (this.lifecycle.matches('stopping'))
      await new Promise<void>((resolve) => this.stopWaiters.push(resolve));
  }

  /** Stops the process with SIGKILL, like a crash, but without a restart. */
  kill(): Promise<void> {
    return this.stop(0, 'SIGKILL');
  }

  /** Stops the process permanently, which also removes it from the inspector. */
  async remove(graceMs: number): Promise<void> {
    await this.stop(graceMs);
    this.lifecycle.trySend({ type: 'REMOVED' });
  }

  private spawn(): void {
    // The previous supervisor's process still runs after an upgrade, and counts as this start.
    if (this.isAdopted) return;
    const onSpawnError = (error: Error) => this.onExit(`failed to start: ${error.message}`);
    let child: ChildProcess;
    try {
      child = spawnDetached(this.spec);
    } catch (error) {
      // A full disk, for example, is temporary and must not stop the other children. The event is
      // deferred because this method runs inside a transition.
      queueMicrotask(() => onSpawnError(error as Error));
      return;
    }
    this.process = child;
    // Node may emit both `error` and `exit` for one process. Only the first one counts.
    child.once('error', (error) => this.process === child && onSpawnError(error));
    child.once('exit', (code, signal) => {
      if (this.process === child) this.onExit(signal ?? `exit code ${code}`, code ?? undefined);
    });
    // The spawn has failed, for example for a missing program. The `error` event follows.
    if (child.pid === undefined) return;
    // nats-server cannot do this itself, and the others start faster on a busy host.
    raisePriority(child.pid);
    const startedAt = readStartTime(child.pid);
    // The process has exited already. The `exit` event follows.
    if (startedAt === undefined) return;
    this.identity = { pid: child.pid, startedAt };
    this.events.onChange();
  }

  /** `code` is undefined after a signal, after a failed spawn, and for an adopted process. */
  private onExit(status: string, code?: number): void {
    this.process = undefined;
    this.identity = undefined;
    const wasStable = this.backoffMs === 0;
    // The restart is scheduled before any callback runs, so a failing callback cannot prevent it.
    this.lifecycle.send({
      type: 'EXITED',
      isFatal: code !== undefined && fatalExitCodes.has(code),
    });
    const wasRequested = this.lifecycle.matches('stopped');
    const reason = wasRequested || code === undefined ? undefined : readCrashReason(this.spec.log);
    // The rest of the reason may name files, or quote data.
    const errorCode = reason?.match(/^[A-Z_]+(?=:)/)?.[0];
    const cause = errorCode === undefined ? status : `${status} (${errorCode})`;
    this.events.onProcessEnded?.(
      wasRequested ? 'stopped by its supervisor' : cause,
      this.lifecycle.state(),
    );
    if (wasRequested) {
      for (const resolve of this.stopWaiters.splice(0)) resolve();
    } else {
      this.exitsInARow = wasStable ? 1 : this.exitsInARow + 1;
      this.reportExit(status, code, reason);
    }
    this.events.onChange();
  }

  private reportExit(status: string, code: number | undefined, reason: string | undefined): void {
    const { name, log } = this.spec;
    this.events.onExit({
      name,
      status,
      log,
      exitsInARow: this.exitsInARow,
      ...(code === EXIT_UNSUPPORTED_FORMAT && { hasUnsupportedFormat: true }),
      ...(code === EXIT_DUPLICATE_IDENTITY && { isDuplicate: true }),
      ...(reason !== undefined && { reason }),
      ...(this.lifecycle.matches('backingOff') && { restartInMs: this.backoffMs }),
    });
  }

  private get backoffMs(): number {
    return (this.lifecycle.snapshot().context as ChildContext).backoffMs;
  }
}

function spawnDetached(spec: ChildSpec): ChildProcess {
  const [program, ...args] = spec.command() as [string, ...string[]];
  return spawnWithLog(spec.log, (log) =>
    spawn(program, args, {
      detached: true,
      stdio: ['ignore', log, log],
      env: { ...process.env, ...spec.env, MESOZOO_LOG_FILE: spec.log },
    }),
  );
}
