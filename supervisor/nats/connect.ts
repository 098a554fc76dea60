/** The supervisor's own NATS connection. */

import { setTimeout as pause } from 'node:timers/promises';
import { ClusterFilter } from '#actors/shared/cluster-filter.ts';
import type { Login } from '#protocol/auth/logins.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { systemClock } from '#runtime/basics/clock.ts';
import { createLogger } from '#runtime/basics/log.ts';
import { systemRandom } from '#runtime/basics/random.ts';
import { createConnection } from '#runtime/nats/client-connection.ts';
import { DEFAULT_CLUSTER } from '#runtime/nats/cluster-name.ts';
import { readAddress } from '#runtime/nats/login/address.ts';
import { type ConnectedTransport, connectTransport } from '#runtime/nats/nats.ts';
import type { DataDirectory, Secrets } from '../config/data-directory.ts';
import { chooseMasterAddress, readExternalNats } from '../config/external-nats.ts';
import type { Reporter } from '../core/reporter.ts';

const CONNECT_MS = 5_000;
const RETRY_DELAY_MS = 60;
/**
 * Idle time before the NATS connection is probed; longer than the ping interval of the supervisor's
 * session.
 */
const QUIET_MS = 5_000;

/**
 * Connects with the master role, the only one that may query the quorum's state. It may also
 * publish inspection events. A login that was saved for all servers replaces `getLogin`.
 */
export async function connectSupervisor(
  url: string,
  getLogin: () => Login,
  data: DataDirectory,
  onClosed: (error: MesozooError) => void,
): Promise<ConnectedTransport> {
  // This is defined with `--nats`, if logins were saved for that server. Its `servers` is one login
  // that all roles share, instead of the roles' passwords in the cluster's secrets.
  const external = readExternalNats(data, url);
  const address = chooseMasterAddress(
    external ?? { client: readAddress(url, 'MESOZOO_NATS') },
    getLogin(),
  );
  const log = createLogger({ level: 'silent', fields: {} });
  const identity = { name: 'supervisor', clusterId: data.readCluster()?.clusterId };
  try {
    const connected = await connectTransport({
      ...address,
      ...(!external?.servers && { getLogin }),
      role: 'master',
      name: 'supervisor',
      log,
      firstConnectTimeoutMs: CONNECT_MS,
      keepaliveIdleMs: QUIET_MS,
      onClosed,
    });
    const filter = new ClusterFilter({ clock: systemClock, log }, identity);
    return { ...connected, transport: filter.wrap(connected.transport) };
  } catch (error) {
    if (error instanceof MesozooError && error.code === 'AUTH_FAILED' && !external?.servers)
      throw new MesozooError(
        'AUTH_FAILED',
        `the NATS server at ${address.url} rejected the cluster's credentials: start it with infra/nats.conf and the secrets in ` +
          `${data.secretsPath}, or set MESOZOO_COORD_SECRET, MESOZOO_MASTER_SECRET and MESOZOO_AGENT_SECRET`,
      );
    throw error;
  }
}

export interface ReconnectionDeps {
  readonly url: string;
  readonly login: Login;
  readonly data: DataDirectory;
  readonly reporter: Reporter;
  readonly stopping: AbortSignal;
  onReconnected(connection: ConnectedTransport): void;
}

/** Resolves with the first connection, and replaces each one that is closed for good. */
export function stayConnected(deps: ReconnectionDeps): Promise<ConnectedTransport> {
  const onClosed = (error: MesozooError) => void reconnect(deps, error);
  return connectSupervisor(deps.url, () => deps.login, deps.data, onClosed);
}

async function reconnect(deps: ReconnectionDeps, error: MesozooError): Promise<void> {
  deps.reporter.warn(error.message);
  while (!deps.stopping.aborted) {
    try {
      return deps.onReconnected(await stayConnected(deps));
    } catch (refused) {
      // The error was reported above. Children that are also rejected exit, and are reported then.
      if (!(refused instanceof MesozooError)) throw refused;
      await pause(RETRY_DELAY_MS);
    }
  }
}

/** Connects like the supervisor, for a command that has read the cluster's secrets. */
export async function connectOperator(
  url: string,
  secrets: Secrets | (() => Secrets),
  data: DataDirectory,
) {
  const getLogin = () => ({
    user: 'master',
    password: (typeof secrets === 'function' ? secrets() : secrets).master,
  });
  const connected = await connectSupervisor(url, getLogin, data, () => undefined);
  const log = createLogger({ level: 'silent', fields: {} });
  const ports = { clock: systemClock, random: systemRandom, transport: connected.transport, log };
  return createConnection(ports, DEFAULT_CLUSTER, () => connected.close());
}
