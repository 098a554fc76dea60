/** Requests in JSON over the master's own connection with NATS. Answers stay text: most are only passed on. */
import type { Clock, Random, Transport } from '../../actors/ports/actor.ts';
import { LOCAL_USER, originToken } from '../../protocol/auth/owners.ts';
import type { UserView } from '../../protocol/auth/user-api.ts';
import { type ErrorCode, MesozooError } from '../../protocol/core/errors.ts';
import { inboxFor, machineAt, subjectsOf } from '../../protocol/nats/subjects.ts';
import { jsonOf } from './visitor.ts';

export interface QuestionsDeps {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly random: Random;
  readonly cluster: string;
}

const NO_RESPONDERS = 503;
const PATIENCE_MS = 3_000;

export class Questions {
  private readonly deps: QuestionsDeps;
  private readonly waiting = new Map<string, (text: string) => void>();
  /** A joined machine learns the connection's inbox, and could have others answer into any part of it that it can guess. */
  private readonly inbox: string;
  private count = 0;

  constructor(deps: QuestionsDeps) {
    this.deps = deps;
    const { transport, random } = deps;
    this.inbox = `${transport.inbox}.${Buffer.from(random.bytes(12)).toString('hex')}`;
    const hear = (inbox: string, textOf: (text: string) => string) =>
      transport.subscribe(`${inbox}.page.>`, ({ subject, payload, status }) =>
        this.waiting.get(subject)?.(
          status === NO_RESPONDERS
            ? errorText('UNAVAILABLE')
            : textOf(new TextDecoder().decode(payload)),
        ),
      );
    hear(this.inbox, (text) => text);
    // An answer becomes a part of what the page is sent, and a joined machine is not trusted to say more than its own.
    hear(inboxFor(transport.inbox, '*'), (text) =>
      text.startsWith('{') && jsonOf(text)
        ? text
        : errorText('INTERNAL', "the agent's answer is no JSON"),
    );
  }

  /** Never rejects: what goes wrong is an answer `{error}` as well. `from` is for the audit. */
  ask(subject: string, body: object, timeoutMs: number, from = 'page'): Promise<string> {
    const { transport, clock } = this.deps;
    if (!transport.isConnected())
      return Promise.resolve(errorText('UNAVAILABLE', 'this master does not reach NATS'));
    const machine = machineAt(subject);
    const inbox = machine === undefined ? this.inbox : inboxFor(transport.inbox, machine);
    const reply = `${inbox}.page.${++this.count}.${originToken(from)}`;
    return new Promise((resolve) => {
      const timer = clock.after(timeoutMs, () => end(errorText('TIMEOUT')));
      const end = (text: string) => {
        timer.cancel();
        this.waiting.delete(reply);
        resolve(text);
      };
      this.waiting.set(reply, end);
      try {
        transport.publish(subject, Buffer.from(JSON.stringify(body)), { reply });
      } catch (error) {
        // Too large, or nested too deeply to be written.
        end(errorText(error instanceof MesozooError ? error.code : 'BAD_REQUEST'));
      }
    });
  }

  /** Undefined for an error. */
  async read<Reply>(subject: string, body: object, timeoutMs: number): Promise<Reply | undefined> {
    const reply = JSON.parse(await this.ask(subject, body, timeoutMs));
    return 'error' in reply ? undefined : reply;
  }

  /** Undefined while nobody can say. */
  async mayOperate(owner: string): Promise<boolean | undefined> {
    if (owner === LOCAL_USER) return true;
    const subject = subjectsOf(this.deps.cluster, owner).user('get');
    return (await this.read<UserView>(subject, {}, PATIENCE_MS))?.isOperator;
  }
}

export function errorText(code: ErrorCode, message?: string): string {
  return JSON.stringify({ error: new MesozooError(code, message).toBody() });
}
