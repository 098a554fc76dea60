/**
 * Promise-based wrapper around SessionClient. For requests without a session, see
 * request-client.ts. Under `actors/`, only wrappers like this one may use promises.
 */
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { ZnodeReplies, ZnodeRequest, ZnodeRequestName } from '#protocol/znodes/znode-api.ts';
import type { Ports, Timer } from '../../ports/actor.ts';
import { type Abortable, awaitAbortable, awaitWrite, stopOnAbort } from '../abort.ts';
import type { CoordClient, CoordClientOptions, FollowResult, Result } from '../contract.ts';
import { SessionClient } from './session-client.ts';
import { writeNames } from './validation.ts';

export interface CoordSession {
  /** The underlying callback-based client, for state changes and watch events. */
  readonly client: CoordClient;
  /** Rejects with MesozooError. An aborted read sets no watch; an aborted write is still sent. */
  request<Name extends ZnodeRequestName>(
    name: Name,
    request: ZnodeRequest<Name>,
    options?: Abortable,
  ): Promise<ZnodeReplies[Name]>;
  /** Like `client.follow`. The signal stops it. */
  follow(
    kind: FollowResult['kind'],
    path: string,
    handler: (result: Result<FollowResult>) => void,
    options?: Abortable,
  ): { stop(): void };
  close(): Promise<void>;
}

export interface ConnectOptions extends CoordClientOptions, Abortable {
  /** How long to wait for a coord to open the session. */
  readonly deadlineMs?: number;
}

/**
 * Opens a session. If none is open by the deadline, rejects with UNAVAILABLE, TIMEOUT or the
 * quorum's last error.
 */
export async function connect(ports: Ports, options: ConnectOptions): Promise<CoordSession> {
  const { deadlineMs = limits.requestDeadlineMs, signal, ...clientOptions } = options;
  const client = new SessionClient(ports, clientOptions);
  let deadline: Timer | undefined;
  try {
    await awaitAbortable<void>(signal, (resolve, reject) => {
      deadline = ports.clock.after(deadlineMs, () =>
        reject(client.lastError ?? new MesozooError('UNAVAILABLE', 'no coord responded')),
      );
      client.onState((state) => state === 'connected' && resolve());
      client.open();
    });
    return wrapClient(client);
  } catch (error) {
    client.close();
    throw error;
  } finally {
    deadline?.cancel();
  }
}

export function wrapClient(client: CoordClient): CoordSession {
  return {
    client,
    request: (name, request, { signal } = {}) => {
      const copy = { ...request };
      const send = (
        resolve: (reply: ZnodeReplies[typeof name]) => void,
        reject: (error: unknown) => void,
      ) =>
        client.request(name, copy, (result) =>
          result.ok ? resolve(result.value) : reject(result.error),
        );
      if (writeNames.has(name)) return awaitWrite(signal, send);
      // The client registers a watch when the reply arrives, if the request then asks for one.
      return awaitAbortable(signal, send, () => Reflect.deleteProperty(copy, 'watch'));
    },
    follow: (kind, path, handler, { signal } = {}) =>
      stopOnAbort(signal, 'stop', () => client.follow(kind, path, handler)),
    close: () => new Promise((resolve) => client.close(resolve)),
  };
}
