/**
 * Sends JSON requests over the master's own NATS connection. Replies stay serialized, since most
 * are only relayed.
 */
import type { Clock, Random, Transport } from '../../actors/ports/actor.ts';
import { LOCAL_USER, originToken } from '../../protocol/auth/owners.ts';
import type { UserView } from '../../protocol/auth/user-api.ts';
import { isMap } from '../../protocol/core/checks.ts';
import { type ErrorCode, MesozooError } from '../../protocol/core/errors.ts';
import {
  createSubjects,
  hostWritableInbox,
  parseSubjectHost,
} from '../../protocol/nats/subjects.ts';
import { parseJson } from './authentication.ts';

export interface RequestClientDeps {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly random: Random;
  readonly cluster: string;
}

const NO_RESPONDERS = 503;
const TIMEOUT_MS = 3_000;

export class RequestClient {
  private readonly deps: RequestClientDeps;
  private readonly pending = new Map<string, (text: string) => void>();
  /**
   * Has a random suffix: a joined host learns the connection's inbox prefix, and could direct
   * replies to any subject under it that it can guess.
   */
  private readonly inbox: string;
  private count = 0;

  constructor(deps: RequestClientDeps) {
    this.deps = deps;
    const { transport, random } = deps;
    this.inbox = `${transport.inbox}.${Buffer.from(random.bytes(12)).toString('hex')}`;
    const subscribe = (inbox: string, validate: (text: string) => string) =>
      transport.subscribe(`${inbox}.web-ui.>`, ({ subject, payload, status }) =>
        this.pending.get(subject)?.(
          status === NO_RESPONDERS
            ? serializeError('UNAVAILABLE')
            : validate(new TextDecoder().decode(payload)),
        ),
      );
    subscribe(this.inbox, (text) => text);
    // The reply is embedded verbatim in a message to the browser, so validate it: a joined host is
    // not trusted.
    subscribe(hostWritableInbox(transport.inbox, '*'), (text) =>
      text.startsWith('{') && parseJson(text)
        ? text
        : serializeError('INTERNAL', "the agent's reply is not valid JSON"),
    );
  }

  /**
   * Never rejects: failures are returned as `{error}` replies. `from` is recorded in the audit log.
   */
  send(subject: string, body: object, timeoutMs: number, from = 'web-ui'): Promise<string> {
    const { transport, clock } = this.deps;
    if (!transport.isConnected())
      return Promise.resolve(serializeError('UNAVAILABLE', 'this master is not connected to NATS'));
    const host = parseSubjectHost(subject);
    const inbox = host === undefined ? this.inbox : hostWritableInbox(transport.inbox, host);
    const reply = `${inbox}.web-ui.${++this.count}.${originToken(from)}`;
    return new Promise((resolve) => {
      const timer = clock.after(timeoutMs, () => end(serializeError('TIMEOUT')));
      const end = (text: string) => {
        timer.cancel();
        this.pending.delete(reply);
        resolve(text);
      };
      this.pending.set(reply, end);
      try {
        transport.publish(subject, Buffer.from(JSON.stringify(body)), { reply });
      } catch (error) {
        // The body is too large, or nested too deeply to serialize.
        end(serializeError(error instanceof MesozooError ? error.code : 'BAD_REQUEST'));
      }
    });
  }

  /** Returns the parsed reply, or undefined on an error. */
  async read<Reply>(subject: string, body: object, timeoutMs: number): Promise<Reply | undefined> {
    const reply = parseJson(await this.send(subject, body, timeoutMs));
    return isMap(reply) && !('error' in reply) ? (reply as Reply) : undefined;
  }

  /** Returns undefined while there is no leader to decide. */
  async mayOperate(owner: string): Promise<boolean | undefined> {
    if (owner === LOCAL_USER) return true;
    const subject = createSubjects(this.deps.cluster, owner).user('get');
    return (await this.read<UserView>(subject, {}, TIMEOUT_MS))?.isOperator;
  }
}

export function serializeError(code: ErrorCode, message?: string): string {
  return JSON.stringify({ error: new MesozooError(code, message).toBody() });
}
