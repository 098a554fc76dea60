/**
 * Decides when an agent process requeues its tasks and shuts down: on a signal, or at once with
 * `--recover cleanup`.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { TasksAtStop } from '#actors/agent/model/options.ts';
import type { Logger, Subscription, Transport } from '#actors/ports/actor.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { isHostStopping } from '../../basics/host-state.ts';
import type { ConnectedTransport } from '../../nats/nats.ts';
import { connectRole } from '../../nats/role-connection.ts';
import type { ProcessConfig } from '../../process/config.ts';
import { REQUEUE_TASKS_SIGNAL } from './shutdown-report.ts';

const CONNECT_MS = 1_000;
/** Gives executors time to report the attempts that had already exited. */
const POLL_MS = 500;
const POLLS_MAX = 10;

export class ShutdownTrigger {
  tasks: TasksAtStop;
  readonly onlyCleansUp: boolean;
  private readonly config: ProcessConfig<'agent'>;
  private isOffline = false;

  constructor(config: ProcessConfig<'agent'>) {
    this.config = config;
    this.onlyCleansUp = config.recover === 'cleanup';
    this.tasks = this.onlyCleansUp ? 'requeue' : config.tasksAtStop;
  }

  /**
   * A cleanup proceeds without NATS if necessary: the journal keeps the terminal states for the
   * next start.
   */
  async connect(
    log: Logger,
    getDataIntervalMs: () => number | undefined,
  ): Promise<Omit<ConnectedTransport, 'close'>> {
    const { config, onlyCleansUp } = this;
    const options = onlyCleansUp ? { firstConnectTimeoutMs: CONNECT_MS } : { getDataIntervalMs };
    try {
      return await connectRole('agent', config.name ?? config.hostname, config, log, options);
    } catch (error) {
      if (!onlyCleansUp || !(error instanceof MesozooError)) throw error;
      log.warn('NATS is unavailable; status updates will be sent at the next start', {
        reason: error.message,
      });
      this.isOffline = true;
      return {
        transport: offline,
        certificateExpiryMs: () => undefined,
        drain: () => Promise.resolve(),
      };
    }
  }

  /** Call when the agent begins to stop. An ordinary signal may be part of the host's shutdown. */
  chooseTasks(): TasksAtStop {
    if (this.tasks === 'keep' && isHostStopping()) this.tasks = 'requeue';
    return this.tasks;
  }

  /** Resolves with the cause once the agent should requeue its tasks. */
  async waitForTrigger(isRegistered: () => boolean): Promise<string> {
    if (!this.onlyCleansUp) {
      const signal = await new Promise<string>((resolve) =>
        process.on('SIGUSR2', resolve).on(REQUEUE_TASKS_SIGNAL, resolve),
      );
      this.tasks = 'requeue';
      return signal;
    }
    let polls = 0;
    do await pause(POLL_MS);
    while (!this.isOffline && !isRegistered() && ++polls < POLLS_MAX);
    return '--recover cleanup';
  }
}

const noopSubscription: Subscription = {
  unsubscribe: () => undefined,
  drain: (done) => setImmediate(done),
};

const offline: Transport = {
  inbox: 'offline',
  maxPayloadBytes: 1024 * 1024,
  publish: () => undefined,
  subscribe: () => noopSubscription,
  serve: () => noopSubscription,
  isConnected: () => false,
  onConnection: () => undefined,
};
