/**
 * The entry point for user programs (`import … from 'mesozoo/framework'`): a NATS connection with
 * the user's login, and the framework SDK.
 */

import { type Abortable, openAbortable } from '#actors/client/abort.ts';
import { Framework, type SubscribeOptions } from '#actors/framework/sdk/async.ts';
import type { Logger, Ports } from '#actors/ports/actor.ts';
import { systemClock } from './basics/clock.ts';
import { systemRandom } from './basics/random.ts';
import { silentLog } from './basics/silent-log.ts';
import { type NatsLogin, readAddress } from './nats/login/address.ts';
import { type SharingOptions, shareConnection } from './nats/shared-connection.ts';
import { connectUser, readRequestedOwner } from './nats/user-connection.ts';
import { version } from './process/version.ts';

export type { Abortable } from '#actors/client/abort.ts';
export { createRecipes, type Lease, type Recipes } from '#actors/client/recipes/async.ts';
export { type CoordSession, connect as openSession } from '#actors/client/session/async.ts';
export { AgentOffers, byAgent } from '#actors/framework/sdk/agent-offers.ts';
export {
  Framework,
  type Handlers,
  type SubscribeOptions,
} from '#actors/framework/sdk/async.ts';
export { NatsLink } from '#actors/framework/sdk/nats-link.ts';
export { Scheduler } from '#actors/framework/sdk/scheduler.ts';
export type { SchedulerHandlers } from '#actors/framework/sdk/scheduler-handlers.ts';
export { type TaskDescription, taskInfo } from '#actors/framework/sdk/task-info.ts';
export { type ErrorCode, MesozooError } from '#protocol/core/errors.ts';
export type { FrameworkInfo } from '#protocol/frameworks/framework-api.ts';
export type { Offer, TaskStatus } from '#protocol/frameworks/framework-events.ts';
export { fromMesos, toMesos } from '#protocol/resources/mesos-resources.ts';
export {
  addResources,
  contains,
  type Resources,
  subtractResources,
} from '#protocol/resources/resources.ts';
export { isFinal, type TaskState } from '#protocol/tasks/task-states.ts';

export interface NatsOptions extends NatsLogin, SharingOptions, Abortable {
  /**
   * Comma-separated URLs such as `nats://user:password@host:4222`. Defaults to MESOZOO_NATS, then
   * to the local server.
   */
  readonly nats?: string;
  /** Shown by the server's monitoring. */
  readonly name?: string;
  /** By default nothing is logged. */
  readonly log?: Logger;
}

export interface UserConnection {
  readonly ports: Ports;
  /** Flushes pending messages and closes the connection, unless it is the application's. */
  close(): Promise<void>;
}

const DEFAULT_URL = 'nats://127.0.0.1:4222';
const FIRST_CONNECT_MS = 10_000;

/**
 * Connects to NATS; the connection then reconnects indefinitely. Rejects with UNAVAILABLE if no
 * server answers, AUTH_FAILED if the credentials are rejected, and BAD_ARGUMENT if the URL is
 * invalid.
 */
export function connectNats(options: NatsOptions): Promise<UserConnection> {
  return openAbortable(options.signal, async () => {
    const log = options.log ?? silentLog;
    const { transport, close } =
      shareConnection(options, log, (error) => log.warn('NATS connection closed', { error })) ??
      (await openOwnConnection(options, log));
    return { ports: { clock: systemClock, random: systemRandom, transport, log }, close };
  });
}

async function openOwnConnection(options: NatsOptions, log: Logger) {
  const text = options.nats ?? (process.env.MESOZOO_NATS || DEFAULT_URL);
  const source = options.nats === undefined ? 'MESOZOO_NATS' : 'nats';
  const connected = await connectUser({
    ...readAddress(text, source, options, process.env),
    name: options.name ?? 'mesozoo-client',
    signal: options.signal,
    log,
    version,
    requestedOwner: readRequestedOwner(process.env),
    firstConnectTimeoutMs: FIRST_CONNECT_MS,
  });
  return { transport: connected.transport, close: () => connected.drain() };
}

/**
 * Connects to NATS and subscribes a framework in one call. The framework's `close` also closes the
 * connection.
 */
export async function subscribe(options: SubscribeOptions & NatsOptions): Promise<Framework> {
  const connection = await connectNats({ ...options, name: options.name ?? options.info.name });
  return Framework.subscribe(connection.ports, options, connection.close);
}
