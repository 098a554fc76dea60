/**
 * A simulated OS process that runs an actor in its Host and can be started, crashed, paused and
 * restarted. Each run has its own lifetime and connections; the disk, the task processes and the
 * clock error persist across runs.
 */

import { SKIPPED_RECORD } from '#actors/client/system/skipped-records.ts';
import { Host, type HostedPorts } from '#actors/core/host.ts';
import { type ClockState, RetentionClock } from '#actors/core/retention-clock.ts';
import { UNBALANCED_AGENT } from '#actors/master/leadership/allocation.ts';
import type { Actor, Clock, Logger } from '#actors/ports/actor.ts';
import type { HostUsage } from '#actors/ports/host-usage.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { type ClockError, PERFECT_CLOCK, SimulatedClock } from '../core/clock.ts';
import { type CrashKind, Lifetime } from '../core/lifetime.ts';
import type { SeededRandom } from '../core/random.ts';
import { PooledConnection } from '../network/pooled-connection.ts';
import type { HostProcesses } from '../processes/processes.ts';
import type { SimulatedProxy } from '../processes/proxy.ts';
import type { SimulatedVolumes } from '../processes/volumes.ts';
import type { SimulatedDisk } from './disk.ts';
import { createInspection } from './inspection.ts';
import type { World } from './world.ts';

/**
 * Invariants are checked once per this many turns. Checking every turn would take a fifth of the
 * run time.
 */
const TURNS_PER_CHECK = 16;

export interface ProcessOptions<A extends Actor> {
  readonly world: World;
  readonly name: string;
  /** Inbox prefix of the process's connections; depends on its role. */
  readonly inboxPrefix: string;
  readonly disk?: SimulatedDisk;
  readonly processes?: HostProcesses;
  readonly proxy?: SimulatedProxy;
  readonly volumes?: SimulatedVolumes;
  readonly createHostUsage?: (clock: Clock) => HostUsage;
  /** Adds a second connection for bulk transfers. */
  readonly bulk?: boolean;
  /** Adds the TCP and HTTP ports. */
  readonly listens?: boolean;
  /** The process does not receive its own messages. */
  readonly noEcho?: boolean;
  readonly clockError?: ClockError;
  /** `run` counts from 1. */
  readonly create: (ports: HostedPorts, run: number, lifetime: Lifetime) => A;
  /**
   * Returns true if an injected fault explains the exception that stopped the actor; any other
   * exception is a violation.
   */
  readonly isExpectedFailure?: (error: unknown) => boolean;
}

export class SimulatedProcess<A extends Actor = Actor> {
  readonly name: string;
  /** The actor of the current or latest run. */
  actor: A | undefined;
  runs = 0;
  /** The exception with which the latest run ended, if any. */
  failure: unknown;
  /** Returns by how much the wall clock is wrong for the run that is starting. */
  drawClockStepMs = () => 0;
  private storedClock: ClockState | undefined;
  private readonly options: ProcessOptions<A>;
  private readonly random: SeededRandom;
  private readonly turnListeners: ((actor: Actor, clock: Clock) => void)[] = [];
  private lifetime: Lifetime | undefined;
  private host: Host<HostedPorts> | undefined;
  private connections: PooledConnection[] = [];

  constructor(options: ProcessOptions<A>) {
    this.options = options;
    this.name = options.name;
    this.random = options.world.random.fork(`process ${options.name}`);
  }

  get isAlive(): boolean {
    return this.lifetime?.isAlive ?? false;
  }

  get isPaused(): boolean {
    return this.lifetime?.isPaused ?? false;
  }

  get isRunning(): boolean {
    return this.isAlive && !this.isPaused;
  }

  /** The time of its start or latest reconnection to NATS. */
  get connectedAtMs(): number {
    return Math.max(...this.connections.map(({ connectedAtUs }) => connectedAtUs)) / 1000;
  }

  /** The host of its NATS server; undefined unless the process reads from a working connection. */
  get natsHost(): number | undefined {
    const [connection] = this.connections;
    return connection?.isRead() && connection.isConnected() ? connection.host : undefined;
  }

  /** How often the current run has probed another NATS server. */
  get probeCount(): number {
    return this.connections[0]?.probeCount ?? 0;
  }

  start(): void {
    if (this.isAlive) return;
    const { world } = this.options;
    this.runs++;
    this.failure = undefined;
    this.actor = undefined;
    world.trace.record(this.name, 'start', `run ${this.runs}`);
    world.events.emit(this.name, 'process started');
    const lifetime = new Lifetime(this.name);
    this.lifetime = lifetime;
    this.connections = [];
    const ports = this.makePorts(lifetime);
    const host = new Host(ports, {
      name: this.name,
      defer: (run) =>
        void world.scheduler.after(this.random.between(5, 150), () => lifetime.input(run)),
      crash: (error) => this.onFailure(lifetime, error),
    });
    this.host = host;
    lifetime.onDeath(() => host.abandon());
    host.start((hosted) => {
      const actor = this.options.create(hosted, this.runs, lifetime);
      this.actor = actor;
      return this.withInvariantChecks(actor, ports.clock);
    });
  }

  /** Simulates kill -9, or a power cut with `host`. The last messages sent may be lost. */
  crash(kind: CrashKind): void {
    if (!this.isAlive) return;
    this.options.world.trace.record(this.name, 'crash', kind);
    this.die(kind);
  }

  /** Like `crash`, but in the middle of a handler: at the `calls`-th port call from now. */
  crashAfterCalls(kind: CrashKind, calls: number, then: () => void): void {
    this.lifetime?.dieAfterCalls(calls, () => {
      this.options.world.trace.record(this.name, 'crash', `${kind}, in the middle of a turn`);
      this.die(kind);
      then();
    });
  }

  /** Cancels a crash scheduled by `crashAfterCalls`. */
  cancelCrash(): void {
    this.lifetime?.cancelDeath();
  }

  /** Simulates SIGSTOP: inputs are queued. */
  pause(): void {
    const lifetime = this.lifetime;
    if (lifetime === undefined || !lifetime.isAlive || lifetime.isPaused) return;
    this.options.world.trace.record(this.name, 'pause');
    lifetime.pause();
  }

  resume(): void {
    if (!this.isPaused) return;
    this.options.world.trace.record(this.name, 'resume');
    this.options.world.events.emit(this.name, 'process resumed');
    this.lifetime?.resume();
  }

  /** Shuts the process down gracefully. */
  stop(done: () => void = () => undefined): void {
    const { host, lifetime } = this;
    if (host === undefined || lifetime === undefined || !lifetime.isAlive) {
      done();
      return;
    }
    host.stop(() => {
      for (const connection of this.connections) connection.drain();
      lifetime.end();
      done();
    });
  }

  /** The listener is called after each turn of every run, with the clock of that run. */
  onTurnEnd(listener: (actor: Actor, clock: Clock) => void): void {
    this.turnListeners.push(listener);
  }

  breakConnections(how: 'clean' | 'silent'): void {
    for (const connection of this.connections) connection.sever(how);
    this.options.world.tcp.sever(this.name, how);
  }

  /** Wraps the actor so that its invariants are checked periodically. */
  private withInvariantChecks(actor: A & { invariants?(): void }, clock: Clock): Actor {
    let turns = 0;
    const check = () => {
      if (turns++ % TURNS_PER_CHECK === 0) actor.invariants?.();
    };
    return {
      start: () => {
        actor.start();
        check();
      },
      endTurn: () => {
        actor.endTurn();
        for (const listener of this.turnListeners) listener(actor, clock);
        check();
      },
      stop: (done) => actor.stop(done),
    };
  }

  private makePorts(lifetime: Lifetime): HostedPorts {
    const { world, disk, processes, proxy, volumes, inboxPrefix } = this.options;
    disk?.finishQueued();
    const connect = (kind: string) => {
      const connection = new PooledConnection(world.server, lifetime, {
        node: this.name,
        inbox: `${inboxPrefix}.${this.name}-${this.runs}${kind}`,
        ...(this.options.noEcho !== undefined && { noEcho: this.options.noEcho }),
      });
      this.connections.push(connection);
      return connection;
    };
    const { clockError = PERFECT_CLOCK, createHostUsage } = this.options;
    const wallOffsetMs = clockError.wallOffsetMs + this.drawClockStepMs();
    const clock = new SimulatedClock(world.scheduler, lifetime, { ...clockError, wallOffsetMs });
    const save = (state: ClockState) => {
      this.storedClock = structuredClone(state);
    };
    return {
      clock,
      trustedClock: new RetentionClock(clock, { stored: this.storedClock, save }),
      random: this.random.fork(`run ${this.runs}`),
      transport: connect(''),
      log: this.logger({}),
      httpClient: world.createHttpClient?.(clock),
      ...(world.events.hasListeners && {
        inspection: createInspection((event) => world.events.emit(this.name, event)),
      }),
      ...(this.options.bulk === true && { bulk: connect('-bulk') }),
      ...(this.options.listens === true && {
        tcp: world.tcp.attach(this.name, lifetime),
        http: world.http.attach(this.name, lifetime),
      }),
      ...(disk !== undefined && { storage: disk.attach(lifetime) }),
      ...(processes !== undefined && { processes: processes.attach(lifetime) }),
      ...(proxy !== undefined && { proxy: proxy.attach(lifetime) }),
      ...(createHostUsage && { hostUsage: createHostUsage(clock) }),
      ...(volumes !== undefined && { volumes: volumes.attach(lifetime) }),
    };
  }

  private logger(bound: Record<string, unknown>): Logger {
    const { trace, events } = this.options.world;
    const line =
      (level: string) =>
      (message: string, fields: Record<string, unknown> = {}) => {
        // Nothing here damages a record, so the rules of recovery would be too strict.
        // A master survives a wrong ledger by closing the agent, which would hide the bug.
        if (message === SKIPPED_RECORD || message === UNBALANCED_AGENT)
          throw new Error(`${message}: ${describe(fields)}`);
        if (trace.isPrinted)
          trace.record(this.name, level, message, undefined, () =>
            describe({ ...bound, ...fields }),
          );
        else trace.record(this.name, level, message);
        events.emit(this.name, `log ${message}`);
      };
    return {
      debug: line('debug'),
      info: line('info'),
      warn: line('warn'),
      error: line('error'),
      child: (fields) => this.logger({ ...bound, ...fields }),
    };
  }

  private die(kind: CrashKind): void {
    this.lifetime?.end(kind);
    this.options.disk?.crash(kind);
    if (kind === 'host') this.options.processes?.crashHost();
    if (kind === 'host') this.options.proxy?.crashHost();
  }

  private onFailure(lifetime: Lifetime, error: unknown): void {
    if (lifetime !== this.lifetime || !lifetime.isAlive) return;
    const { world } = this.options;
    this.failure = error;
    const text = error instanceof Error ? `${error.name}: ${error.message}` : String(error);
    world.trace.record(this.name, 'failed', text);
    if (this.options.isExpectedFailure?.(error) !== true)
      world.violations.report(
        'actor-crash',
        `${this.name}: ${error instanceof Error ? (error.stack ?? text) : text}`,
      );
    this.die('process');
  }
}

/** Whether this is an error with which an actor is expected to stop after a disk fault. */
export function isDiskFailure(error: unknown): boolean {
  return (
    error instanceof MesozooError &&
    (error.code === 'DISK_FULL' || error.code === 'DISK_FAILED' || error.code === 'LOG_DAMAGED')
  );
}

function describe(fields: Record<string, unknown>): string {
  return JSON.stringify(fields, (_, value) =>
    value instanceof Uint8Array
      ? `<${value.length} bytes>`
      : value instanceof Error
        ? value.message
        : value,
  );
}
