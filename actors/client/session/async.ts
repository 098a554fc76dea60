/**
 * Promise-based wrapper around SessionClient. For requests without a session, see
 * request-client.ts. Under `actors/`, only wrappers like this one may use promises.
 */
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { ZnodeReplies, ZnodeRequest, ZnodeRequestName } from '#protocol/znodes/znode-api.ts';
import type { Ports } from '../../ports/actor.ts';
import type { CoordClient, CoordClientOptions } from '../contract.ts';
import { SessionClient } from './session-client.ts';

export interface CoordSession {
  /** The underlying callback-based client, for state changes, watch events and `follow`. */
  readonly client: CoordClient;
  /** Rejects with MesozooError. */
  request<Name extends ZnodeRequestName>(
    name: Name,
    request: ZnodeRequest<Name>,
  ): Promise<ZnodeReplies[Name]>;
  close(): Promise<void>;
}

export interface ConnectOptions extends CoordClientOptions {
  /** How long to wait for a coord to open the session. */
  readonly deadlineMs?: number;
}

/**
 * Opens a session. If none is open by the deadline, rejects with UNAVAILABLE, TIMEOUT or the
 * quorum's last error.
 */
export function connect(ports: Ports, options: ConnectOptions): Promise<CoordSession> {
  const { deadlineMs = limits.requestDeadlineMs, ...clientOptions } = options;
  const client = new SessionClient(ports, clientOptions);
  return new Promise((resolve, reject) => {
    let settled = false;
    const deadline = ports.clock.after(deadlineMs, () => {
      if (settled) return;
      settled = true;
      reject(client.lastError ?? new MesozooError('UNAVAILABLE', 'no coord responded'));
      client.close();
    });
    client.onState((state) => {
      if (state !== 'connected' || settled) return;
      settled = true;
      deadline.cancel();
      resolve(wrapClient(client));
    });
    client.open();
  });
}

function wrapClient(client: SessionClient): CoordSession {
  return {
    client,
    request: (name, request) =>
      new Promise((resolve, reject) => {
        client.request(name, request, (result) =>
          result.ok ? resolve(result.value) : reject(result.error),
        );
      }),
    close: () => new Promise((resolve) => client.close(resolve)),
  };
}
