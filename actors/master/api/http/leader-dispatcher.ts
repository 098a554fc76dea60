/**
 * Dispatches the HTTP requests of one leadership. As over NATS, responses wait until earlier writes
 * are committed.
 */

import type { HttpReply, HttpResponse, HttpStream } from '#actors/ports/actor.ts';
import { textResponse } from '#actors/shared/http/responses.ts';
import type { RoutedRequest } from '#actors/shared/http/routes.ts';
import { handleOrReject } from '#actors/shared/http/server.ts';
import { limits } from '#protocol/core/limits.ts';
import { describeOrigin } from './core/authorization.ts';
import type { LeaderContext, LeaderHandler, LeaderRoutes } from './core/context.ts';

const noop = () => undefined;
const endedStream: HttpStream = { waitingBytes: 0, write: noop, end: noop, abort: noop };

export class LeaderDispatcher {
  private readonly context: LeaderContext;
  private readonly groups = new Map<LeaderRoutes, LeaderHandler>();
  private readonly unanswered = new Set<HttpReply>();
  private readonly streams = new Set<HttpStream>();

  constructor(context: LeaderContext) {
    this.context = context;
  }

  receive(group: LeaderRoutes, request: RoutedRequest, reply: HttpReply): void {
    if (this.unanswered.size >= limits.operationsWaiting) {
      reply(textResponse(503, 'Too many requests are pending: retry later'));
      return;
    }
    const { users } = this.context.leadership.kernel;
    // The user may have been removed while the request was queued.
    if (!users.has(request.owner)) {
      reply(textResponse(403, `${request.owner} is no longer a user of this cluster`));
      return;
    }
    const caller = users.authenticate(request.owner, describeOrigin(request));
    const handler = this.groups.getOrInsertComputed(group, () => group.open(this.context));
    this.unanswered.add(reply);
    handleOrReject((...args) => handler.handle(...args, caller), request, this.afterCommit(reply));
  }

  /** True when every accepted request has been answered. */
  get isIdle(): boolean {
    return this.unanswered.size === 0;
  }

  /**
   * Ends the leadership. The outcome of pending requests is unknown. Closing the streams makes
   * their clients look for the next leader.
   */
  end(): void {
    const message =
      'The master lost its leadership before the outcome was known: retry with the new leader';
    for (const reply of this.unanswered) reply(textResponse(503, message));
    this.unanswered.clear();
    for (const stream of this.streams) stream.end();
    this.streams.clear();
  }

  private afterCommit(reply: HttpReply): HttpReply {
    const { kernel } = this.context.leadership;
    const respond = (answer: HttpResponse) =>
      kernel.writes.afterCommit(() => {
        if (this.unanswered.delete(reply)) reply(answer);
      });
    const stream: HttpReply['stream'] = (...args) =>
      this.unanswered.delete(reply) ? this.trackStream(reply, ...args) : endedStream;
    return Object.assign(respond, { stream });
  }

  private trackStream(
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
      abort: () => stream.abort(),
    };
  }
}
