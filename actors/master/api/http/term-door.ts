/** The requests of one leadership. As over NATS, nobody is told what the tree may still forget. */
import { limits } from '../../../../protocol/core/limits.ts';
import type { HttpAnswer, HttpReply, HttpStream } from '../../../ports/actor.ts';
import { textAnswer } from '../../../shared/http/answers.ts';
import type { RoutedRequest } from '../../../shared/http/routes.ts';
import { handleOrRefuse } from '../../../shared/http/server.ts';
import type { LeaderContext, LeaderPart, OpenedPart } from './contract.ts';
import { placeOf } from './judging.ts';

const nothing = () => undefined;
const endedStream: HttpStream = { waitingBytes: 0, write: nothing, end: nothing, cutOff: nothing };

export class TermDoor {
  private readonly context: LeaderContext;
  private readonly parts = new Map<LeaderPart, OpenedPart>();
  private readonly unanswered = new Set<HttpReply>();
  private readonly streams = new Set<HttpStream>();

  constructor(context: LeaderContext) {
    this.context = context;
  }

  receive(part: LeaderPart, request: RoutedRequest, reply: HttpReply): void {
    if (this.unanswered.size >= limits.operationsWaiting) {
      reply(textAnswer(503, 'Too many requests wait for an answer: ask again later'));
      return;
    }
    const { people } = this.context.term.kernel;
    // He may have been removed while the request waited.
    if (!people.has(request.owner)) {
      reply(textAnswer(403, `${request.owner} is no user of this cluster any more`));
      return;
    }
    const caller = people.callerOf(request.owner, placeOf(request));
    const opened = this.parts.get(part) ?? part.open(this.context);
    this.parts.set(part, opened);
    this.unanswered.add(reply);
    handleOrRefuse(
      (...asked) => opened.handle(...asked, caller),
      request,
      this.behindWrites(reply),
    );
  }

  /** Everything that it has taken is answered. */
  get isIdle(): boolean {
    return this.unanswered.size === 0;
  }

  /** What was asked may or may not have been done. The end of a stream makes its client look for the next leader. */
  end(): void {
    for (const part of this.parts.values()) part.end?.();
    const why = 'The master was deposed before the outcome was known: ask the new leader';
    for (const reply of this.unanswered) reply(textAnswer(503, why));
    this.unanswered.clear();
    for (const stream of this.streams) stream.end();
    this.streams.clear();
  }

  private behindWrites(reply: HttpReply): HttpReply {
    const { kernel } = this.context.term;
    const whole = (answer: HttpAnswer) =>
      kernel.writes.afterwards(() => {
        if (this.unanswered.delete(reply)) reply(answer);
      });
    const stream: HttpReply['stream'] = (...begun) =>
      this.unanswered.delete(reply) ? this.streamOf(reply, ...begun) : endedStream;
    return Object.assign(whole, { stream });
  }

  private streamOf(
    reply: HttpReply,
    ...[head, handlers]: Parameters<HttpReply['stream']>
  ): HttpStream {
    const { streams } = this;
    const stream: HttpStream = reply.stream(head, {
      gone: () => streams.delete(stream) && handlers.gone(),
      ...(handlers.drained && { drained: () => streams.has(stream) && handlers.drained?.() }),
    });
    streams.add(stream);
    return {
      get waitingBytes() {
        return stream.waitingBytes;
      },
      write: (bytes) => stream.write(bytes),
      end: () => streams.delete(stream) && stream.end(),
      cutOff: () => stream.cutOff(),
    };
  }
}
