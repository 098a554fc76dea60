/** One page's WebSocket `/web/link` (model/link-wire.ts): its requests go to NATS as those of the person behind it. */
import type { WebSocket } from 'ws';
import { z } from 'zod';
import type { Clock, Timer } from '../../actors/ports/actor.ts';
import { limits } from '../../protocol/core/limits.ts';
import { subjectsOf } from '../../protocol/nats/subjects.ts';
import { closeCodes, type Session, sessionRequest } from '../model/link-wire.ts';
import { errorText, type Questions } from './questions.ts';
import { requestsOf } from './relayed.ts';
import { jsonOf, type Visitor } from './visitor.ts';

export interface RelayDeps {
  readonly socket: WebSocket;
  readonly visitor: Visitor;
  readonly questions: Questions;
  readonly session: () => Promise<Session>;
  readonly clock: Clock;
  readonly cluster: string;
}

const TIMEOUT_MS_MAX = 60_000;
/** Whoever has not answered for so long is not there any more: its connection would stay for hours. */
const HEARTBEAT_MS = 30_000;

const linkRequest = z.strictObject({
  id: z.int().min(1),
  ask: z.string().max(256),
  body: z.record(z.string(), z.unknown()),
  timeoutMs: z.int().min(1).max(TIMEOUT_MS_MAX),
});

export class Relay {
  private readonly deps: RelayDeps;
  private readonly subjectOf: (name: string) => string | undefined;
  private underWay = 0;
  private hasAnswered = true;
  private heartbeat: Timer | undefined;

  constructor(deps: RelayDeps) {
    this.deps = deps;
    this.subjectOf = requestsOf(subjectsOf(deps.cluster, deps.visitor.owner));
  }

  start(): void {
    const { socket, session } = this.deps;
    socket.on('message', (data) => void this.receive(String(data)));
    socket.on('pong', () => {
      this.hasAnswered = true;
    });
    socket.once('close', () => this.heartbeat?.cancel());
    this.askWhetherThere();
    void session().then((first) => this.send(0, JSON.stringify(first)));
  }

  private async receive(text: string): Promise<void> {
    const request = linkRequest.safeParse(jsonOf(text)).data;
    if (request === undefined)
      return this.deps.socket.close(closeCodes.malformed, 'expected {id, ask, body, timeoutMs}');
    if (this.underWay >= limits.pageRequestsUnderWay)
      return this.send(request.id, errorText('TOO_MANY_REQUESTS'));
    this.underWay += 1;
    if (await this.deps.visitor.isStillKnown()) this.send(request.id, await this.answer(request));
    this.underWay -= 1;
  }

  private async answer({ ask, body, timeoutMs }: z.output<typeof linkRequest>): Promise<string> {
    if (ask === sessionRequest) return JSON.stringify(await this.deps.session());
    const subject = this.subjectOf(ask);
    if (subject === undefined) return errorText('BAD_REQUEST', `a page cannot ask for "${ask}"`);
    return this.deps.questions.ask(subject, body, timeoutMs, `page:${this.deps.visitor.address}`);
  }

  private send(id: number, reply: string): void {
    const { socket } = this.deps;
    if (socket.bufferedAmount > limits.pageUnreadBytes) socket.terminate();
    else socket.send(`{"id":${id},"reply":${reply}}`);
  }

  private askWhetherThere(): void {
    const { socket, clock } = this.deps;
    this.heartbeat = clock.after(HEARTBEAT_MS, () => {
      if (!this.hasAnswered) return socket.terminate();
      this.hasAnswered = false;
      socket.ping();
      this.askWhetherThere();
    });
  }
}
