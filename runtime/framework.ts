/**
 * The way in for programs of users (`import … from 'mesozoo/framework'`): a connection to NATS as its user,
 * and all that a framework needs on it.
 */

import { Framework, type SubscribeOptions } from '../actors/framework/sdk/async.ts';
import type { Logger, Ports } from '../actors/ports/actor.ts';
import { systemClock } from './basics/clock.ts';
import { createLogger } from './basics/log.ts';
import { systemRandom } from './basics/random.ts';
import { readServers } from './nats/servers.ts';
import { connectUser, wantedOwnerOf } from './nats/user-connection.ts';
import { readCaFromEnv } from './net/tls/ca-data.ts';
import { version } from './process/version.ts';

export { createRecipes } from '../actors/client/recipes/async.ts';
export { type CoordSession, connect as openSession } from '../actors/client/session/async.ts';
export { AgentOffers, byAgent } from '../actors/framework/sdk/agent-offers.ts';
export {
  Framework,
  type Handlers,
  type SubscribeOptions,
} from '../actors/framework/sdk/async.ts';
export { NatsLink } from '../actors/framework/sdk/nats-link.ts';
export { Scheduler } from '../actors/framework/sdk/scheduler.ts';
export type { SchedulerHandlers } from '../actors/framework/sdk/scheduler-handlers.ts';
export { type TaskDescription, taskInfo } from '../actors/framework/sdk/task-info.ts';
export { MesozooError } from '../protocol/core/errors.ts';
export type { FrameworkInfo } from '../protocol/frameworks/framework-api.ts';
export type { Offer, TaskStatus } from '../protocol/frameworks/framework-events.ts';
export { fromMesos, toMesos } from '../protocol/resources/mesos-resources.ts';
export {
  addResources,
  contains,
  type Resources,
  subtractResources,
} from '../protocol/resources/resources.ts';
export { isFinal, type TaskState } from '../protocol/tasks/task-states.ts';

export interface NatsOptions {
  /** `nats://user:password@host:4222`, several with commas; MESOZOO_NATS, or this machine's, where it is left out. */
  readonly nats?: string;
  /** Shown by the server's monitoring. */
  readonly name: string;
  /** Silent where it is left out. */
  readonly log?: Logger;
}

export interface UserConnection {
  readonly ports: Ports;
  /** After what was sent has left. */
  close(): Promise<void>;
}

const DEFAULT_URL = 'nats://127.0.0.1:4222';
const FIRST_CONNECT_MS = 10_000;

/**
 * Reconnects for ever later. Rejects with UNAVAILABLE when no server answers now, AUTH_FAILED when one refuses,
 * BAD_ARGUMENT for what is no address.
 */
export async function connectNats(options: NatsOptions): Promise<UserConnection> {
  const log = options.log ?? createLogger({ level: 'silent', fields: {} });
  const { url, credentials, secure } =
    options.nats === undefined
      ? readServers(process.env.MESOZOO_NATS || DEFAULT_URL, 'MESOZOO_NATS')
      : readServers(options.nats, 'nats');
  const connected = await connectUser({
    url,
    credentials,
    name: options.name,
    log,
    version,
    wantedOwner: wantedOwnerOf(process.env),
    ...(secure && { tls: readCaFromEnv(process.env) }),
    firstConnectTimeoutMs: FIRST_CONNECT_MS,
  });
  const { transport } = connected;
  return {
    ports: { clock: systemClock, random: systemRandom, transport, log },
    close: () => connected.drain(),
  };
}

/** Connects and subscribes: one call for a framework that needs nothing else. `close` ends both. */
export async function subscribe(
  options: SubscribeOptions & Partial<NatsOptions>,
): Promise<Framework> {
  const { nats, log } = options;
  const connection = await connectNats({ nats, log, name: options.name ?? options.info.name });
  return Framework.subscribe(connection.ports, options, connection.close);
}
