/**
 * Sessions for programs that await: a thin façade over SessionClient. Requests without a session: caller.ts. Promises are
 * allowed under `actors/` in such façades alone.
 */
import { MesozooError } from '../../protocol/core/errors.ts';
import { limits } from '../../protocol/core/limits.ts';
import type {
  ZnodeReplies,
  ZnodeRequest,
  ZnodeRequestName,
} from '../../protocol/znodes/znode-api.ts';
import type { Ports } from '../ports/actor.ts';
import type { CoordClient, CoordClientOptions } from './contract.ts';
import { SessionClient } from './session/session-client.ts';

export interface CoordSession {
  /** The synchronous client: state, events, following. */
  readonly client: CoordClient;
  /** Rejects with MesozooError. */
  request<Name extends ZnodeRequestName>(
    name: Name,
    request: ZnodeRequest<Name>,
  ): Promise<ZnodeReplies[Name]>;
  close(): Promise<void>;
}

export interface ConnectOptions extends CoordClientOptions {
  /** How long to wait for the first member that takes the session. */
  readonly deadlineMs?: number;
}

/** Opens a session. Rejects with UNAVAILABLE, TIMEOUT or what the quorum said when none was opened in time. */
export function connect(ports: Ports, options: ConnectOptions): Promise<CoordSession> {
  const { deadlineMs = limits.requestDeadlineMs, ...clientOptions } = options;
  const client = new SessionClient(ports, clientOptions);
  return new Promise((resolve, reject) => {
    let settled = false;
    const deadline = ports.clock.after(deadlineMs, () => {
      if (settled) return;
      settled = true;
      reject(client.lastProblem ?? new MesozooError('UNAVAILABLE', 'no coord has answered'));
      client.close();
    });
    client.onState((state) => {
      if (state !== 'connected' || settled) return;
      settled = true;
      deadline.cancel();
      resolve(sessionOf(client));
    });
    client.open();
  });
}

function sessionOf(client: SessionClient): CoordSession {
  return {
    client,
    request: (name, request) =>
      new Promise((resolve, reject) => {
        client.request(name, request, (answer) =>
          answer.ok ? resolve(answer.value) : reject(answer.error),
        );
      }),
    close: () => new Promise((resolve) => client.close(resolve)),
  };
}
