/** The two ways in which an agent's process ends its tasks and stops: on a signal, and with `--recover cleanup`. */
import { setTimeout as pause } from 'node:timers/promises';
import type { TasksAtStop } from '../../../actors/agent/master/departure.ts';
import type { Logger, Subscription, Transport } from '../../../actors/ports/actor.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { ConnectedTransport } from '../../nats/nats.ts';
import { connectRole } from '../../nats/role-connection.ts';
import type { ProcessConfig } from '../../process/config.ts';
import { END_TASKS_SIGNAL, REQUEUE_TASKS_SIGNAL } from './stop-note.ts';

const CONNECT_MS = 1_000;
/** Executors have this long to tell which attempts had ended by themselves. */
const LOOK_MS = 500;
const LOOKS_MAX = 10;

export class AgentStop {
  tasks: TasksAtStop;
  readonly onlyCleansUp: boolean;
  private readonly config: ProcessConfig<'agent'>;
  private isOffline = false;

  constructor(config: ProcessConfig<'agent'>) {
    this.config = config;
    this.onlyCleansUp = config.recover === 'cleanup';
    this.tasks = this.onlyCleansUp ? 'end' : config.tasksAtStop;
  }

  /** A cleanup does without NATS where it must: the journal keeps the ends for the next start. */
  async connect(log: Logger): Promise<Pick<ConnectedTransport, 'transport' | 'drain'>> {
    const { config, onlyCleansUp } = this;
    const options = onlyCleansUp ? { firstConnectTimeoutMs: CONNECT_MS } : {};
    try {
      return await connectRole('agent', config.name ?? config.hostname, config, log, options);
    } catch (error) {
      if (!onlyCleansUp || !(error instanceof MesozooError)) throw error;
      log.warn('no master is told until the next start', { why: error.message });
      this.isOffline = true;
      return { transport: offline, drain: () => Promise.resolve() };
    }
  }

  /** Resolves with the cause when the agent is to end its tasks. */
  async whenAsked(isRegistered: () => boolean): Promise<string> {
    if (!this.onlyCleansUp) {
      const signal = await new Promise<string>((resolve) =>
        process.on(END_TASKS_SIGNAL, resolve).on(REQUEUE_TASKS_SIGNAL, resolve),
      );
      this.tasks = signal === END_TASKS_SIGNAL ? 'end' : 'requeue';
      return signal;
    }
    let looks = 0;
    do await pause(LOOK_MS);
    while (!this.isOffline && !isRegistered() && ++looks < LOOKS_MAX);
    return '--recover cleanup';
  }
}

const silence: Subscription = { unsubscribe: () => undefined, drain: (done) => setImmediate(done) };

const offline: Transport = {
  inbox: 'offline',
  maxPayloadBytes: 1024 * 1024,
  publish: () => undefined,
  subscribe: () => silence,
  serve: () => silence,
  isConnected: () => false,
  onConnection: () => undefined,
};
